package frame

// Reappears defines the shell function "reappears FILE", for use after a read of FILE has failed. It succeeds if the read
// is worth repeating. While pmxcfs renames a temporary file to FILE, a reader can find FILE missing. At any time one of
// the two exists, so the temporary file is tested first. A file that is really absent costs no process and no delay.
const Reappears = `reappears() { for new in "$1".tmp*; do [ ! -e "$new" ] || sleep 0.1; break; done; [ -e "$1" ]; }; `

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
