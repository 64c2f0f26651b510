# Reads windows of an indexed genome, and computes their composition.
# Traits: continues
sequences
samtools faidx genome.fa
bedtools makewindows -g genome.fa.fai -w 200 -s 2 | bedtools getfasta -fi genome.fa -bed - | seqtk comp | hold | cksum
