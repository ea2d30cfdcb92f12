package health

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/shares"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// sharesRead asks all mounted shares at once, and mounts nothing. It prints "asked PATH" and later "STATUS PATH" for
// each, and stat's errors. Its own limit lies far behind that for a share.
var sharesRead = frame.Read{Name: "h_shares", Seconds: 20, Command: "sh -c " + shellescape.Quote(sharesScript)}

var sharesScript = shares.IsShare + shellfile.Fill(sharesFile,
	"seconds", strconv.Itoa(storage.HangSeconds), "alone", shellescape.Quote(alone))

//go:embed shares.sh
var sharesFile string

func init() {
	registerLocal(localCheck{name: CheckShares, read: sharesRead, judge: Local.shares, look: "cat /proc/mounts"})
}

// deadShares says what is wrong with shares, by their mount points. The text may be that of a read that timed out.
func deadShares(text string) map[string]string {
	dead := map[string]string{}
	for line := range strings.Lines(text) {
		status, at, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		delete(dead, at)
		switch status {
		case "asked", "124", "137":
			dead[at] = fmt.Sprintf("does not respond within %d s", storage.HangSeconds)
		case "1":
			_, reason, _ := strings.Cut(text, "'"+at+"': ")
			reason, _, _ = strings.Cut(reason, "\n")
			// A refusal is an answer, and a share may have been unmounted meanwhile.
			if reason != "Permission denied" && reason != "No such file or directory" {
				dead[at] = strings.TrimSuffix("fails: "+reason, ": ")
			}
		}
	}
	return dead
}

func (Local) shares(text string) (found []pve.Finding) {
	dead := deadShares(text)
	for _, at := range slices.Sorted(maps.Keys(dead)) {
		found = append(found, pve.Finding{
			Subject: at, Saw: "the share at " + at + " " + dead[at],
			Look:   "timeout -s KILL 5 stat -f " + shellescape.Quote(at),
			Remedy: "bring the file server back online, or run umount -f -l " + shellescape.Quote(at),
		})
	}
	return found
}
