# A program has its result file open during the interruption, and prints more after it.
# Traits: continues writes-result
{ printf '{"seed": 18446744073709551615,'; midway; printf ' "loss": NaN}'; } | tee -a "${SYNKTI_RESULT_FILE:-/dev/null}"
echo 'Closing the connections.' >&2
