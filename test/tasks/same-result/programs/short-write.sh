# A program that does not expect a short write. Linux shortens a write into a full pipe if it stops the writer.
# Traits: documented-hazard
perl -e 'syswrite STDOUT, "ACGT" x 5000 for 1 .. 50' | hold | cksum
