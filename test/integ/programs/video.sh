#!/bin/sh
# Encodes a test picture in real time. The argument is the run time in seconds.
exec ffmpeg -nostdin -loglevel error -re -f lavfi -i "testsrc=duration=$1:size=160x120:rate=10" \
  -codec:v libx264 -threads 2 -fflags +bitexact out/video.mp4
