# A parallel and recursive make, whose job server is a pipe.
# Traits: continues
printf '%s\n' 'all: ; +@$(MAKE) -s sum' 'sum: 1.part 2.part 3.part 4.part ; @cat $^ | cksum' \
  '%.part: ; @seq $* 50000 | hold > $@' > Makefile
make -s -j 3
