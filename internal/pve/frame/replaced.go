package frame

// Reappears defines the shell function "reappears FILE", for use after a read of FILE has failed. It succeeds if the read
// is worth repeating. While pmxcfs renames FILE.SUFFIX to FILE, a reader can find FILE missing. At any time one of
// the two exists, so the temporary file is tested first. A file that is really absent costs no process and no delay.
const Reappears = `reappears() { for new in "$1".*; do [ ! -e "$new" ] || sleep 0.1; break; done; [ -e "$1" ]; }; `

// Present also defines "present FILE", which tests for a file of pmxcfs. It waits for a file that is being replaced.
const Present = Reappears + `present() { [ -e "$1" ] || reappears "$1"; }; `

// ReadFile also defines "read_file FILE", which prints such a file.
const ReadFile = Present + `read_file() { cat "$1" 2>/dev/null || { reappears "$1" || :; cat "$1"; }; }; `

// ReadIfPresent is a script that prints the file $1 of pmxcfs, or nothing if the file is absent.
const ReadIfPresent = ReadFile + `if present "$1"; then read_file "$1"; fi`

// repeatable defines "repeatable STATUS COMMAND…", which succeeds if a read may have failed for a replaced file.
// The status 2 of a shell is that of Grep.
const repeatable = Reappears + `repeatable() {
	case "$1 $2" in
	"1 cat" | "2 grep") shift $(($# - 1)); reappears "$1" ;;
	"2 sh" | "2 inline") sleep 0.1 ;;
	*) return 1 ;;
	esac
}
`

// repeated replaces the exit status of an answer that does not count, because the read is made again.
const repeated = "again"
