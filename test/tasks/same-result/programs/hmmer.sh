# Builds a profile, and searches with worker threads.
# Traits: continues
sequences
hmmbuild --informat afa --amino family.hmm proteins.fa > tools.log
cat family.hmm family.hmm > families.hmm
hmmsearch --cpu 2 families.hmm proteins.fa | hold | grep -v '^#' | cksum
