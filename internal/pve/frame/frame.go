// Package frame packs many reads of a node into one script and takes its output apart.
//
// A script prints each of its reads between marker lines, so that many answers fit in one round trip:
//
//	@@<nonce> begin
//	@@<nonce> <name of the read>
//	…its output, standard error included…
//	@@<nonce> rc <exit status>
//	@@<nonce> end
//
// The node makes the nonce up from its kernel's random source when the script starts: what a file contains cannot
// look like a marker, and the script itself is the same text each time, which lets its answer be fetched beforehand.
package frame

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Read is one line of a script: a name without spaces, a time limit in seconds and the command as the shell reads it. Every
// word of it that is not fixed must be quoted already.
type Read struct {
	Name    string
	Seconds int
	Command string
	// Family and Name select the form that the answer must have.
	Family forms.Family
	// Pmxcfs says that the command touches /etc/pve: when it does not answer once, it is not asked again.
	Pmxcfs bool
	// EmptyIf is an optional shell test. If it holds, the answer is empty and no process is started. The test has no time
	// limit, so it may only look for files on the root file system. Reads of pmxcfs ignore it.
	EmptyIf string
	// SameAs is optional. It is another command that gives the same answer, unless this read prints nothing. Once uses it.
	SameAs string
}

// InFamily returns copies of the reads that belong to a family of forms.
func InFamily(family forms.Family, reads ...Read) []Read {
	reads = slices.Clone(reads)
	for i := range reads {
		reads[i].Family = family
	}
	return reads
}

// File reads a file of /etc/pve.
func File(name, path string) Read {
	return Read{Name: name, Seconds: 10, Command: "cat " + path, Pmxcfs: true}
}

// Narrowed returns a read of a file in /etc/pve as a script that prints a part of that file. The script finds the path in $f, and
// has the functions of ReadFile. It does not run if the file is absent.
func (r Read) Narrowed(script string) Read {
	r.Command = "sh -c " + shellescape.Quote(ReadFile+"f="+strings.TrimPrefix(r.Command, "cat ")+`; present "$f" || exit 0; `+script)
	return r
}

// SectionsOf narrows the read of a section config to the sections of a guest, such as "vm: 100" or "local: 100-0".
func (r Read) SectionsOf(guest int) Read {
	return r.Narrowed(fmt.Sprintf(`sed -nE "/^[a-z]+:[[:space:]]*%d([^0-9]|\$)/,/^\$/p" "$f"`, guest))
}

// Replacing returns a copy of some reads, in which the read of a name is edited.
func Replacing(reads []Read, name string, edit func(Read) Read) []Read {
	reads = slices.Clone(reads)
	i := slices.IndexFunc(reads, func(r Read) bool { return r.Name == name })
	reads[i] = edit(reads[i])
	return reads
}

// GuestSeconds is the time limit of a read that opens a file of each guest. pmxcfs serves them one at a time.
const GuestSeconds = 60

// Glob is shell text that sets "$@" to the existing files that match some patterns, which are shell words separated by
// spaces. A loop that appends one file at a time would take seconds for thousands of guests.
func Glob(patterns string) string {
	script := "set --; "
	for _, pattern := range slices.Backward(strings.Fields(patterns)) {
		script += "set -- " + pattern + ` "$@"; [ -e "$1" ] || shift; `
	}
	return script
}

// Grep is the command of a read that prints lines of the files that Glob finds, each behind its file's name. options
// are shell words, the expression among them. Its status is 2 unless grep has read every file.
func Grep(options, patterns string) string {
	return "sh -c " + shellescape.Quote(Glob(patterns)+"[ $# = 0 ] || grep -aH "+options+` /dev/null "$@" || [ $? = 1 ] || exit 2`)
}

// Command returns the command that makes some reads. Its script is the same for the same reads, so that a module can list it as a probe. The
// first read may be a wait. The others may be made in another order (see Packing).
// A caller may put text around the command's Script, which must then end with this script's exit status.
//
// sed buffers the many small writes, each of which would be a packet. Unlike a command substitution it ends at the last marker, even if
// a read that could not be killed holds the pipe open. What such a read prints later cannot reach the next command of the shell.
func Command(timeout time.Duration, reads ...Read) transport.Command {
	return withReads(transport.Command{Timeout: timeout}, reads)
}

// Unbuffered returns a script of some reads that may be killed: the answers up to then have been printed.
func Unbuffered(reads ...Read) string { return script(reads, "") }

func script(reads []Read, filter string) string {
	size := len(frameHead) + len(groupHead) + len(frameTail)
	for _, r := range reads {
		size += 2*len(r.Name) + len(r.Command) + len(r.Command)/8 + 8 // an estimate, with quotes
	}
	var b strings.Builder
	b.Grow(size)
	b.WriteString(frameHead)
	var files []Read
	for _, r := range reads {
		if r.Pmxcfs {
			files = append(files, r)
			continue
		}
		b.WriteString(r.line())
	}
	for len(files) > 0 {
		n := 1
		for n < len(files) && files[n].Seconds == files[0].Seconds {
			n++
		}
		writeGroup(&b, files[:n])
		files = files[n:]
	}
	b.WriteString(frameTail + filter + "\nexit 0\n")
	return b.String()
}

// writeGroup writes reads of pmxcfs that share one time limit and one shell: a limit for each would cost the node a process more for
// each file. It answers in a moment or not at all. When it does not, the read that hung and all others get the status of a time limit;
// what was read before has its answer already.
func writeGroup(b *strings.Builder, reads []Read) {
	var names []string
	inner := groupHead
	for _, r := range reads {
		names = append(names, r.Name)
		inner += "r " + r.Name + " " + r.Command + "\n"
	}
	fmt.Fprintf(b, "p %d %s %s \"$@\"\n", reads[0].Seconds, shellescape.Quote(strings.Join(names, " ")), shellescape.Quote(inner))
}

// groupHead starts the shell of a group: r NAME COMMAND… makes one read. $1 is the nonce.
const groupHead = `N=$1; shift
` + repeatable + `r() {
	k=$1; shift
	for try in 1 2 3; do
		printf '@@%s %s\n' "$N" "$k"; "$@" 2>&1 </dev/null; e=$?
		case $e,$try in 0,* | *,3) break ;; esac
		repeatable "$e" "$@" || break
		printf '\n@@%s rc ` + repeated + `\n' "$N"
	done
	printf '\n@@%s rc %s\n' "$N" "$e"
}
`

const frameTitle = "# read the state of the node\n"

// frameHead starts a snapshot script: it defines c NAME SECONDS COMMAND…, which makes one read, and p SECONDS NAMES SCRIPT
// ARGUMENT…, which makes a group of reads of pmxcfs. When that does not answer once, it is not asked again: each access would hang.
//
// A read has nothing to clean up. After SIGTERM timeout would leave a grandchild that catches it.
const frameHead = frameTitle + `N=$(cat /proc/sys/kernel/random/uuid 2>/dev/null)
[ -n "$N" ] || N=$$-$(date +%s%N)
LC_ALL=C; export LC_ALL
h=
c() { k=$1; t=$2; shift 2; printf '@@%s %s\n' "$N" "$k"; timeout -s KILL "$t" "$@" 2>&1 </dev/null; printf '\n@@%s rc %s\n' "$N" "$?"; }
p() {
	t=$1 n=$2 s=$3; shift 3
	if [ -z "$h" ]; then
		timeout -s KILL "$t" sh -c "$s" sh "$N" "$@" </dev/null
		case $? in 124|137) h=1; printf '\n@@%s rc 124\n' "$N";; esac
	fi
	if [ -n "$h" ]; then for k in $n; do printf '@@%s %s\n\n@@%s rc 124\n' "$N" "$k" "$N"; done; fi
}
{
printf '@@%s begin\n' "$N"
`

const (
	buffer       = ` | sed "/^@@$N end/q"`
	bufferedTail = frameTail + buffer + "\nexit 0\n"
)

// frameTail ends a snapshot script. Without its line the output is known to be cut.
const frameTail = `printf '@@%s end\n' "$N"
}`

// line is how a script makes a read that does not touch pmxcfs.
func (r Read) line() string {
	return fmt.Sprintf("%sc %s %d %s\n", r.condition(), r.Name, r.Seconds, r.Command)
}

// condition returns the text "TEST || " that EmptyIf puts before a read.
func (r Read) condition() string {
	if r.EmptyIf == "" || r.Pmxcfs {
		return ""
	}
	return r.EmptyIf + ` && printf '@@%s ` + r.Name + `\n\n@@%s rc 0\n' "$N" "$N" || `
}
