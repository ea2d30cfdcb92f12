package packages

import "al.essio.dev/pkg/shellescape"

var printInputs = "timeout -s KILL 60 sh -c " + shellescape.Quote(inputsScript) + " 2>/dev/null"

// Remembered returns a script that prints the output of a simulation on the lists and pins in a folder. The script
// keeps that output in the folder, and runs apt again only if these files, apt's other inputs or the command have
// changed.
func Remembered(dir, simulation string) string {
	return `# simulate the upgrade with the versions of the run
dir=` + shellescape.Quote(dir) + `
inputs=$(` + printInputs + `) &&
	own=$(sha256sum "$dir/pins" && stat -c '%n %s %y' "$dir"/lists/*_*) || exec ` + simulation + `
key=$(echo "${inputs%% *} $own" ` + shellescape.Quote(simulation) + ` | sha256sum)
answer=$dir/simulation-${key%% *}
[ ! -s "$answer" ] || exec cat "$answer"
out=$(` + simulation + `); rc=$?
printf '%s\n' "$out"
[ "$rc" = 0 ] || exit "$rc"
rm -f "$dir"/simulation-*
printf '%s\n' "$out" >"$answer.new" && mv "$answer.new" "$answer"
exit 0
`
}
