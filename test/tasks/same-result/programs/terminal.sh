# `script` stops itself when it sees its child stopped.
SHELL=/bin/sh script --quiet --return --command 'midway; echo worked' /dev/null
