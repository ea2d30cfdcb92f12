package scheduler

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/internal/humanize"
	"github.com/pxrun/pxrun/internal/schedule"
	"github.com/pxrun/pxrun/internal/transport"
	"github.com/pxrun/pxrun/inventory"
)

// boardScript reads or replaces the board. Arguments: where it is (cluster or host); to replace it also the revision that was
// read, the new one, and the size of the new text, which is on standard input.
//
// A read prints the node's time and the board. A node without quorum does not answer: its copy may be old. In /etc/pve the
// comparison is guarded by a lock directory, which pmxcfs grants to one node and frees 120 s after its holder died.
//
// An upgrade may unmount /etc/pve between any two lines. That must not read as an empty board, nor create folders in the mount point.
const boardScript = `# read or replace the board of schedules
place=$1 old=$2 new=$3 size=$4
trap '' HUP PIPE
umask 077
quorate() { [ "$place" = host ] || grep -qs '"quorate": 1' /etc/pve/.members || { echo 'it is not in a quorate cluster' >&2; exit 1; }; }
quorate
if [ "$place" = cluster ]; then
	dir=/etc/pve/priv
	[ -x "$dir" ] || { echo "$dir needs root" >&2; exit 1; }
elif [ -O / ]; then dir=/var/lib/pxrun
else dir=$HOME/.local/state/pxrun
fi
file=$dir/pxrun-schedules.json
if [ -z "$new" ]; then
	date +%s
	if [ -e "$file" ]; then cat "$file"; else quorate; fi
	exit
fi
guard=
trap 'rm -f "$file.$new"; [ -z "$guard" ] || rmdir "$guard"' EXIT
if [ "$place" = host ]; then mkdir -p "$dir/lock"; else [ -d "$dir/lock" ] || mkdir "$dir/lock"; fi
cat >"$file.$new" && [ "$(wc -c <"$file.$new")" -eq "$size" ] || exit 1
lock=$dir/lock/pxrun-schedules n=0
if [ "$place" = cluster ]; then
	until mkdir "$lock" 2>/dev/null; do
		n=$((n + 1))
		[ $n -lt 50 ] || { echo "$lock is taken" >&2; exit 1; }
		touch -c -d @0 "$lock" 2>/dev/null
		sleep 0.1
	done
	guard=$lock
else
	exec 9>"$lock"
	flock -w 5 9 || exit 1
fi
if [ -z "$old" ]; then [ ! -s "$file" ]; else grep -qsF "$old" "$file"; fi || exit 75
mv "$file.$new" "$file"
`

const (
	exitConflict = 75 // of boardScript: another controller wrote first
	maxConflicts = 50
	// askWithin bounds one exchange with one node, so that several can be tried within the life of a claim.
	askWithin = 15 * time.Second
	// maxSkew is how far the clocks of a controller and a node may differ. Beyond it one of them does not know when night is.
	maxSkew = 5 * time.Minute
)

// store keeps the board of one cluster. It is safe for concurrent use.
type store struct {
	s     *Scheduler
	place string

	turn  chan struct{}    // held during an update; guards the fields below
	hosts []inventory.Host // the one that answered last comes first
	conn  transport.Conn   // to hosts[0]; may be nil
}

// store returns the store of a cluster's board. Without a cluster, the site's first host keeps the board.
func (s *Scheduler) store(cluster string) *store {
	st := &store{s: s, place: "host", hosts: s.hosts(cluster), turn: make(chan struct{}, 1)}
	if cluster != "" && len(st.hosts) > 1 {
		st.place = "cluster"
	} else {
		st.hosts = st.hosts[:min(1, len(st.hosts))]
	}
	return st
}

// hosts are the nodes of a cluster; all hosts of the site for "".
func (s *Scheduler) hosts(cluster string) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(s.doc.Site.Hosts), func(h inventory.Host) bool { return cluster != "" && h.Cluster != cluster })
}

func (st *store) close() {
	if st.conn != nil {
		_ = st.conn.Close() // every write was confirmed or reported
		st.conn = nil
	}
}

// update calls change with the board and the nodes' time, and stores the board if it was changed. After a conflict it begins
// again, so only the last call of change counts.
func (st *store) update(ctx context.Context, change func(b *schedule.Board, now time.Time) error) error {
	select {
	case st.turn <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-st.turn }()
	revision := rand.Text()
	for range maxConflicts {
		b, now, err := st.read(ctx)
		if err != nil || b.Revision == revision { // the write had succeeded, and its answer was lost
			return err
		}
		before := encode(b)
		if err := change(b, now); err != nil || bytes.Equal(before, encode(b)) {
			return err
		}
		b.Trim()
		old := b.Revision
		b.Revision = revision
		text := encode(b)
		r, err := st.run(ctx, transport.Command{Script: boardScript, Argv: []string{st.place, old, revision, strconv.Itoa(len(text))}, Stdin: text, Mutates: true})
		if err != nil || r.Exit != exitConflict {
			return err
		}
	}
	return errors.New("the state of the schedules keeps changing; try again")
}

// encode leaves out the entries that were only looked at.
func encode(b *schedule.Board) []byte {
	maps.DeleteFunc(b.Schedules, func(_ string, e *schedule.Entry) bool { return e == nil || reflect.ValueOf(*e).IsZero() })
	text, err := json.Marshal(b)
	if err != nil {
		panic(err) // a board holds only texts, numbers and times that were parsed
	}
	return append(text, '\n')
}

func (st *store) read(ctx context.Context) (*schedule.Board, time.Time, error) {
	r, err := st.run(ctx, transport.Command{Script: boardScript, Argv: []string{st.place}})
	if err != nil {
		return nil, time.Time{}, err
	}
	b, now, err := parseBoard(r.Stdout)
	if skew := st.s.c.Now().Sub(now).Abs(); err == nil && skew > maxSkew {
		err = fmt.Errorf("its clock and that of %s differ by %s", st.s.c.Owner, humanize.Duration(skew))
	}
	if err != nil {
		return nil, now, fmt.Errorf("%s: %w", st.hosts[0].Name, err)
	}
	return b, now, nil
}

func parseBoard(out []byte) (*schedule.Board, time.Time, error) {
	clock, text, _ := bytes.Cut(out, []byte("\n"))
	seconds, err := strconv.ParseInt(string(clock), 10, 64)
	if err != nil {
		return nil, time.Time{}, fmt.Errorf("read its clock: %w", err)
	}
	b, now := &schedule.Board{Format: schedule.Format}, time.Unix(seconds, 0)
	if len(text) == 0 {
		return b, now, nil
	}
	if err := json.Unmarshal(text, b); err != nil {
		return nil, now, fmt.Errorf("pxrun-schedules.json is damaged (%w). Removing it forgets pauses, approvals and past firings", err)
	}
	if b.Format != schedule.Format {
		return nil, now, fmt.Errorf("pxrun-schedules.json has format %d: upgrade pxrun on this machine", b.Format)
	}
	return b, now, nil
}

// run runs a command on the first node that can answer. The one that is being restarted cannot.
func (st *store) run(ctx context.Context, c transport.Command) (transport.Result, error) {
	var errs []error
	for range st.hosts {
		r, err := st.ask(ctx, c)
		if err == nil || ctx.Err() != nil {
			return r, err
		}
		errs = append(errs, err)
		st.close()
		st.hosts = append(st.hosts[1:], st.hosts[0])
	}
	return transport.Result{}, fmt.Errorf("no host gives access to the state of the schedules:\n%w", cmp.Or(errors.Join(errs...), errors.New("the site has none")))
}

func (st *store) ask(ctx context.Context, c transport.Command) (r transport.Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	if st.conn == nil {
		conn, err := st.s.net.Open(ctx, st.hosts[0])
		if err != nil {
			return r, err
		}
		st.conn = conn
	}
	if r, err = st.conn.Run(ctx, c); err == nil && r.Exit != 0 && r.Exit != exitConflict {
		err = fmt.Errorf("%s: %s", st.hosts[0].Name, cmp.Or(string(bytes.TrimSpace(r.Stderr)), "exit "+strconv.Itoa(r.Exit)))
	}
	return r, err
}
