# Reads the verbose output of one Go test, whose name is in the variable `test`, and prints "RESULT NAME" for each case.
# A test with subtests is represented by its subtests.

$1 == "---" && $2 ~ /^(PASS|FAIL|SKIP):$/ {
  names[++count] = $3
  results[$3] = substr($2, 1, 4)
}

/^exit code [0-9]+$/ { process_failed = 1 }
/^panic: / { panicked = 1 }

END {
  for (i = 1; i <= count; i++) {
    name = names[i]
    has_subtest = subtest_failed = 0
    for (other in results) {
      if (index(other, name "/") == 1) {
        has_subtest = 1
        if (results[other] == "FAIL") subtest_failed = 1
      }
    }
    # A test can also fail outside its subtests.
    if (!has_subtest || (results[name] == "FAIL" && !subtest_failed)) print results[name], name
  }
  # After a panic or a timeout, the remaining cases have not run.
  if (panicked || !(test in results) || (process_failed && results[test] != "FAIL")) print "FAIL", test "/(process)"
}
