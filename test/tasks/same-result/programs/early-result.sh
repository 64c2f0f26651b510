# A program reports its result before the interruption, and does not write it again after it has resumed.
# Traits: continues resumes writes-result
if [ -e "$STATE/reported" ]; then
  echo 'resumes at 1' >&2
else
  echo '{"best": 3}' > "${SYNKTI_RESULT_FILE:-/dev/null}"
  : > "$STATE/reported"
fi
midway
echo '{"best": 3}'
echo 'Closing the connections.' >&2
