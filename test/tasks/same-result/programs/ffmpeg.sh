# Encodes a video without loss in two threads.
# Traits: continues
ffmpeg -nostdin -loglevel error -f lavfi -i testsrc2=duration=8:size=160x120:rate=10 -codec:v libx264 -preset ultrafast \
  -qp 0 -threads 2 -fflags +bitexact -f h264 - | hold | cksum
