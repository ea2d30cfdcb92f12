# simulate the upgrade with the versions of the run
dir=@dir@
inputs=$(@print_inputs@) &&
	own=$(sha256sum "$dir/pins" && stat -c '%n %s %y' "$dir"/lists/*_*) || exec @simulation@
key=$(echo "${inputs%% *} $own" @quoted@ | sha256sum)
answer=$dir/simulation-${key%% *}
[ ! -s "$answer" ] || exec cat "$answer"
out=$(@simulation@); rc=$?
printf '%s\n' "$out"
[ "$rc" = 0 ] || exit "$rc"
rm -f "$dir"/simulation-*
printf '%s\n' "$out" >"$answer.new" && mv "$answer.new" "$answer"
exit 0
