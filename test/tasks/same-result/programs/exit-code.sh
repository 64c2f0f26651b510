# A script fails with an exit code that depends on its whole input.
# Exit code: 89
bytes=$(seq 100000 | hold | wc -c)
echo "$bytes"
exit $((bytes % 251 + 40))
