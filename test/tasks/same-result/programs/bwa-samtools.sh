# Aligns reads with two threads, and sorts them.
# Traits: continues
sequences
bwa index genome.fa 2> tools.log
bwa mem -t 2 -K 50000 genome.fa reads.fq 2> tools.log | samtools view -h | hold | samtools sort -o sorted.bam
samtools view sorted.bam | cksum
