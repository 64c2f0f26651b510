# Maps reads, and calls variants from a pileup.
# Traits: continues
sequences
minimap2 -t 2 -a -x sr genome.fa reads.fq 2> tools.log | samtools sort -o sorted.bam
bcftools mpileup -f genome.fa sorted.bam 2> tools.log | hold | bcftools call -c --ploidy 1 | grep -v '^#' | cksum
