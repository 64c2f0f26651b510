# Searches a database that BLAST maps into its memory.
# Traits: continues
sequences
makeblastdb -in proteins.fa -dbtype prot -out proteins > tools.log
head -n 10 proteins.fa > queries.fa
blastp -query queries.fa -db proteins -num_threads 2 -outfmt '6 qseqid sseqid score qseq sseq' | hold | cksum
