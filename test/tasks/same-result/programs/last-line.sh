# A program leaves a file that no output keeps. Its result has no line break, and follows a line that looks like a note.
# Traits: continues logs-result
echo x > scratch.tmp
midway
result=$'synkti: Discarded 1 guess.\n{"loss": 0.25}'
printf %s "$result"
printf %s "$result" >&2
