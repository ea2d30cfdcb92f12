read -r id storage mark <copy || exit 1
"$@" >log 2>&1 &
echo $! >pid
wait
rm -f pid
if grep -qsxF "#$mark" "$conf"; then
	grep -vE "$unwanted" "$conf" >"$conf.tmp.$$" && mv "$conf.tmp.$$" "$conf" || exit 1
elif grep -q "VM $id state is NOT cleaned up" log && [ -e "$conf" ] && ! grep -qvE '^(memory: 128|lock: create|)$' "$conf"; then
	echo "#$mark" >"$conf" || exit 1
fi
: >ended
