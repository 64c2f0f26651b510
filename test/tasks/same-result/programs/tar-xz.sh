# tar compares each file with what it was when tar opened it.
mkdir files
for name in a b c; do seq 300000 > files/$name; done
tar --create --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner files | hold | xz -0 | cksum
