# MAFFT is a long script that runs many programs in a temporary folder.
# Traits: continues
sequences
head -n 120 proteins.fa > some.fa
again mafft --quiet --maxiterate 2 some.fa
