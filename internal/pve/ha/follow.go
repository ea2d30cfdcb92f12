package ha

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// notFollowed are the reads that a Follower omits, by their names in Unread.
var notFollowed = []string{"rules", "guests", "rrd"}

// followProbe reads what the HA manager does with node $1.
var followProbe = func() transport.Command {
	followed := slices.DeleteFunc(Reads(), func(r frame.Read) bool { return slices.Contains(notFollowed, strings.TrimPrefix(r.Name, "ha_")) })
	return frame.Command(probeTimeout, frame.Replacing(followed, "ha_lrm", func(r frame.Read) frame.Read {
		r.Command = lrmCommand(`"$1"`) + ` sh "$1"`
		return r
	})...)
}()

// followScript prints a digest of the files that change when the HA manager acts on node $1, and goes on to the whole state unless the
// digest is $2. The digest comes first, so a change between the two is seen by the next poll.
var followScript = `digest=$(timeout -k 1 2 md5sum /etc/pve/ha/manager_status /etc/pve/ha/crm_commands /etc/pve/ha/resources.cfg \
	"/etc/pve/nodes/$1/lrm_status" /etc/pve/.members 2>/dev/null)
if [ -n "$digest" ] && [ "$digest" = "$2" ]; then echo same; exit 0; fi
printf '%s\n\n' "$digest"
` + followProbe.Script

// followMaxAge bounds the age of what the digest does not cover, such as the node's time.
const followMaxAge = 5 * time.Second

// Follower polls the HA state. The manager acts once in ten seconds and is polled four times a second, so most polls find nothing new: they
// cost the node two processes instead of one for each file. Every poll is one round trip. The zero value is ready to use.
type Follower struct {
	digest string
	state  *State
	read   time.Time
}

// Read returns the state as from sees it, for a wait that concerns node. Callers must not change it.
// It has no rules, guests or usage, and only the agent of that node.
func (f *Follower) Read(ctx context.Context, from string, conn transport.Conn, node string) (*State, error) {
	known := ""
	if f.state != nil && len(f.state.Unread) == len(notFollowed) && time.Since(f.read) < followMaxAge {
		known = f.digest
	}
	r, err := conn.Run(ctx, transport.Command{Script: followScript, Reads: followProbe.Reads, Argv: []string{node, known}, Timeout: probeTimeout})
	if err != nil {
		return nil, fmt.Errorf("cannot read the HA state from %s: %w", from, err)
	}
	if known != "" && string(r.Stdout) == "same\n" {
		return f.state, nil
	}
	digest, _, _ := bytes.Cut(r.Stdout, []byte("\n\n"))
	f.digest, f.read = string(digest), time.Now()
	f.state, err = Parse(from, r)
	return f.state, err
}
