#!/bin/sh
# Correct: the time passes although two processes keep each other busy.
mkfifo there back
cat <there >back &
(echo a && exec cat <back) >there &
sleep 0.02
kill $!
