# Perl reads from a child, and prints into a full pipe.
# Traits: continues
perl -e 'open my $numbers, "-|", "seq 100000" or die; $| = 1; while (<$numbers>) { print $_ x 2000 unless $_ % 500 }' |
  hold | cksum
