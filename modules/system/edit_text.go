package system

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/base/shares"
	"github.com/pxrun/pxrun/internal/base/textdiff"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// textFile is a file as an edit finds it.
type textFile struct {
	path   string // with links resolved
	exists bool
	text   string
	// unmounted is a mount point above it where nothing is mounted.
	unmounted string
	mayBeKey  bool // see noteKeys
	shared    bool // other hosts may see the same file
}

var readTextFile = "# read a text file\n" + noteUnmounted + shares.Need + `need_shares "$1"
p=$(readlink -m -- "$1") || exit
note "${p%/*}"
` + noteKeys + noteShare + `printf '%s\n' "$p"
if [ -f "$p" ]; then stat -c %h "$p" && head -c ` + fmt.Sprint(compareLimit+1) + ` "$p"
elif [ -e "$p" ]; then echo "it is not a regular file" >&2; exit 1
else echo 0; fi
`

// probeLimit bounds reads that a hung pmxcfs or file server would hold up.
const probeLimit = 20 * time.Second

func textProbe(path string) transport.Command {
	return transport.Command{Script: readTextFile, Argv: []string{path}, Timeout: probeLimit}
}

func readText(ctx context.Context, t module.Target, path string, c transport.Command) (textFile, error) {
	r, err := lookAtPath(ctx, t, c)
	if err != nil {
		return textFile{}, fmt.Errorf("cannot read %s: %w", path, err)
	}
	return parseText(path, r)
}

// parseText reads what readTextFile prints: the real path, the number of hard links, and the content.
func parseText(path string, r transport.Result) (textFile, error) {
	if err := needShares(path, r.Stdout); err != nil {
		return textFile{}, err
	}
	point, out := cutNote(string(r.Stdout), "unmounted")
	keys, out := cutNote(out, "keys")
	share, out := cutNote(out, "share")
	parts := strings.SplitN(out, "\n", 3)
	switch {
	case r.Exit != 0 || len(parts) != 3:
		return textFile{}, fmt.Errorf("cannot read %s: exit %d: %s", path, r.Exit, oneLine(string(r.Stderr)))
	case len(parts[2]) > compareLimit || strings.ContainsRune(parts[2], 0):
		return textFile{}, fmt.Errorf("%s is not a text file of up to 8 MiB: replace the whole file with a file task", path)
	case parts[1] != "0" && parts[1] != "1":
		return textFile{}, fmt.Errorf("%s has %s hard links, which an edit would break: replace the other hard links with symbolic links", path, parts[1])
	}
	return textFile{
		path: parts[0], exists: parts[1] == "1", text: parts[2], unmounted: point,
		mayBeKey: keys != "" || (parts[1] == "1" && storageKey.MatchString(parts[0])),
		shared:   share != "" || forecast.MayBeShared(parts[0]),
	}, nil
}

// slotOf is held by whoever changes a file. All hosts hold the same one for a shared file.
func slotOf(host, file string, shared bool) map[string]int {
	if shared {
		return map[string]int{"file " + file: 1}
	}
	return map[string]int{"file " + host + ":" + file: 1}
}

// lineEnd is CRLF if all lines of a text end with that, and else LF.
func lineEnd(text string) string {
	if n := strings.Count(text, "\r\n"); n > 0 && n == strings.Count(text, "\n") {
		return "\r\n"
	}
	return "\n"
}

// byLines makes an edit of a function on lines. The kind of line end and a missing last newline are kept.
// In a file with mixed line ends, lines keep their carriage return.
func byLines(change func(lines []string) ([]string, error)) func(string) (string, error) {
	return func(text string) (string, error) {
		end := lineEnd(text)
		body, closed := strings.CutSuffix(text, end)
		var lines []string
		if text != "" {
			lines = strings.Split(body, end)
		}
		lines, err := change(lines)
		if err != nil || len(lines) == 0 {
			return "", err
		}
		if closed || text == "" {
			return strings.Join(lines, end) + end, nil
		}
		return strings.Join(lines, end), nil
	}
}

// keepLine puts a line in the place of the first one that is ours, or at the end, and drops the others that are ours.
// With "" it drops them all.
func keepLine(lines []string, ours func(string) bool, line string) []string {
	at := slices.IndexFunc(lines, ours)
	if lines = slices.DeleteFunc(lines, ours); line == "" {
		return lines
	}
	if at < 0 {
		at = len(lines)
	}
	return slices.Insert(lines, at, line)
}

// changedLines are the lines that go and those that come, and are shown with those that move.
// The rest of a file is not shown: it may hold secrets.
func changedLines(before, after string) (gone, come any) {
	gone, come = linesOnlyIn(before, after), linesOnlyIn(after, before)
	if gone == nil && come == nil {
		come = "(the same lines in another order)"
	}
	plain := func(text string) string {
		return strings.TrimSuffix(strings.ReplaceAll(text, "\r\n", "\n"), "\n") + "\n"
	}
	if was, is := textdiff.Fold(plain(before), plain(after), 0); textdiff.Moves(was, is) {
		return secret.ShowAs(gone, was), secret.ShowAs(come, is)
	}
	return gone, come
}

func linesOnlyIn(text, other string) any {
	count := map[string]int{}
	for line := range strings.Lines(other) {
		count[strings.TrimRight(line, "\r\n")]++
	}
	var only strings.Builder
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		if count[line]--; count[line] < 0 {
			only.WriteString(line + "\n")
		}
	}
	if only.Len() == 0 {
		return nil
	}
	return only.String()
}
