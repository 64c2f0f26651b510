# A program in C that takes any failure of epoll_wait(2) for an error, including EINTR after a stop.
# Traits: documented-hazard
cat > main.c <<'END'
#include <stdio.h>
#include <sys/epoll.h>

int main(void) {
  struct epoll_event event = {.events = EPOLLIN};
  int poll = epoll_create1(0);
  epoll_ctl(poll, EPOLL_CTL_ADD, 0, &event);
  if (epoll_wait(poll, &event, 1, -1) < 0) return perror("epoll_wait"), 1;
  return printf("read %c\n", getchar()) < 0;
}
END
cc -o main main.c
{ midway; echo x; } | ./main
