# A script opens its log again by name. That empties the log, so the script repeats the line that counts its starts.
# Traits: continues
sh -c 'echo "The program starts." >&2; midway; echo >&2' 2> /dev/stderr
echo worked
