// Package board reads and writes the board that the controllers of a cluster share. Package schedule says what is on it.
package board

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// boardScript reads or replaces the board. Arguments: where it is (cluster or host); to replace it also the revision that was
// read, the new one, and the size of the new text, which is on standard input. A fifth names another file beside it.
//
// A read prints the node's time and the board. A node without quorum does not answer: its copy may be old. In /etc/pve the
// comparison is guarded by a lock directory, which pmxcfs grants to one node and frees 120 s after its holder died.
//
// An upgrade may unmount /etc/pve between any two lines. That must not read as an empty board, nor create folders in the mount point.
var boardScript = strings.Replace(boardFile, "\n", "\n"+frame.ReadFile+"\n", 1) // the title stays first

//go:embed board.sh
var boardFile string

const (
	exitConflict = 75 // of boardScript: another controller wrote first
	maxConflicts = 50
	// askWithin bounds one exchange with one node, so that several can be tried within the life of a claim.
	askWithin = 15 * time.Second
	// maxSkew is how far the clocks of a controller and a node may differ. Beyond it one of them does not know when night is.
	maxSkew = 5 * time.Minute
)

// Config says which board a Store keeps, and for whom.
type Config struct {
	Site *inventory.Site
	// Cluster is "" for the board of schedules without one, which the site's first host keeps.
	Cluster string
	Open    func(ctx context.Context, h inventory.Host) (transport.Conn, error)
	// Schedules are those of the cluster. Each read passes the pauses and answers of their former names to them.
	Schedules []schedule.Schedule
	// MayBeOff says which nodes are asked last. May be nil.
	MayBeOff func(inventory.Host) bool
	// Owner names this controller, and Now is its clock.
	Owner string
	Now   func() time.Time
}

// Store keeps the board of one cluster. It is safe for concurrent use.
type Store struct {
	cfg   Config
	place string

	turn  chan struct{}    // held during an operation; guards the fields below
	hosts []inventory.Host // the one that answered last comes first
	conn  transport.Conn   // to hosts[0]; may be nil
}

// New connects to nothing yet. Close must be called.
func New(cfg Config) *Store {
	st := &Store{cfg: cfg, place: "host", turn: make(chan struct{}, 1)}
	st.hosts = slices.DeleteFunc(slices.Clone(cfg.Site.Hosts), func(h inventory.Host) bool { return cfg.Cluster != "" && h.Cluster != cfg.Cluster })
	if cfg.Cluster != "" && len(st.hosts) > 1 {
		st.place = "cluster"
	} else {
		st.hosts = st.hosts[:min(1, len(st.hosts))]
	}
	if cfg.MayBeOff != nil {
		last := lists.Filter(st.hosts, cfg.MayBeOff)
		st.hosts = append(slices.DeleteFunc(st.hosts, cfg.MayBeOff), last...)
	}
	return st
}

// Hosts names those that can give access to the board, beginning with the one that answered last.
func (st *Store) Hosts() []string {
	st.turn <- struct{}{}
	defer func() { <-st.turn }()
	return lists.Map(st.hosts, func(h inventory.Host) string { return h.Name })
}

// Close closes the connection. Call it while the store is idle.
func (st *Store) Close() {
	if st.conn != nil {
		_ = st.conn.Close() // every write was confirmed or reported
		st.conn = nil
	}
}

func (st *Store) inTurn(ctx context.Context, f func() error) error {
	select {
	case st.turn <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-st.turn }()
	return f()
}

// Read gives the board and the nodes' time.
func (st *Store) Read(ctx context.Context) (b *schedule.Board, now time.Time, err error) {
	err = st.inTurn(ctx, func() (err error) {
		b, now, err = st.read(ctx)
		return err
	})
	return b, now, err
}

// Peek is a read of the board that can travel with other commands, for a view. It gives up on an /etc/pve that hangs.
func (st *Store) Peek() transport.Command {
	return transport.Command{Argv: []string{"timeout", "-s", "KILL", "2", "sh", "-c", boardScript, "sh", st.place}}
}

// Peeked reads the answer to Peek.
func Peeked(r transport.Result, schedules []schedule.Schedule) (*schedule.Board, bool) {
	b, now, err := parseBoard(r.Stdout)
	if err == nil {
		b.FollowRenames(schedules, now)
	}
	return b, r.Exit == 0 && err == nil
}

// Check proves that the board can be read and written, and changes nothing.
func (st *Store) Check(ctx context.Context) error {
	return st.inTurn(ctx, func() error {
		_, _, err := st.read(ctx)
		if err == nil { // no board has this revision, so the script writes its temporary file, takes the lock, and replaces nothing
			_, err = st.write(ctx, rand.Text(), rand.Text(), []byte("\n"))
		}
		return err
	})
}

// Update calls change with the board and the nodes' time, and stores the board if it was changed. After a conflict it begins
// again, so only the last call of change counts.
func (st *Store) Update(ctx context.Context, change func(b *schedule.Board, now time.Time) error) error {
	return st.inTurn(ctx, func() error { return st.update(ctx, change) })
}

func (st *Store) update(ctx context.Context, change func(b *schedule.Board, now time.Time) error) error {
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
		b.TrimOutbox(now)
		old := b.Revision
		b.Revision = revision
		r, err := st.write(ctx, old, revision, encode(b))
		if err != nil || r.Exit != exitConflict {
			return err
		}
	}
	return errors.New("cannot update the schedule board because other controllers keep changing it; try again")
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

func (st *Store) write(ctx context.Context, old, revision string, text []byte) (r transport.Result, err error) {
	c := transport.Command{Script: boardScript, Argv: []string{st.place, old, revision, strconv.Itoa(len(text))}, Stdin: text, Mutates: true}
	err = st.anyHost(ctx, accessBoard, func() (err error) {
		r, err = st.ask(ctx, c)
		return err
	})
	return r, err
}

// read passes over a node whose clock is wrong: its time would decide what is due.
func (st *Store) read(ctx context.Context) (b *schedule.Board, now time.Time, err error) {
	var damaged error // on all nodes alike
	err = st.anyHost(ctx, accessBoard, func() error {
		r, err := st.ask(ctx, transport.Command{Script: boardScript, Argv: []string{st.place}})
		if err != nil {
			return err
		}
		if b, now, damaged = parseBoard(r.Stdout); damaged != nil {
			damaged = fmt.Errorf("%s: %w", st.hosts[0].Name, damaged)
		} else if skew := st.cfg.Now().Sub(now).Abs(); skew > maxSkew {
			return fmt.Errorf("%s: the host's clock differs from the clock of %s by %s", st.hosts[0].Name, st.cfg.Owner, humanize.Duration(skew))
		}
		return nil
	})
	if err = cmp.Or(err, damaged); err != nil {
		return nil, now, err
	}
	b.FollowRenames(st.cfg.Schedules, now)
	return b, now, nil
}

func parseBoard(out []byte) (*schedule.Board, time.Time, error) {
	clock, text, _ := bytes.Cut(out, []byte("\n"))
	seconds, err := strconv.ParseInt(string(clock), 10, 64)
	if err != nil {
		return nil, time.Time{}, fmt.Errorf("cannot read the host's clock: %w", err)
	}
	b, now := &schedule.Board{Format: schedule.Format}, time.Unix(seconds, 0)
	if len(text) == 0 {
		return b, now, nil
	}
	if err := json.Unmarshal(text, b); err != nil {
		return nil, now, fmt.Errorf("pxrun-schedules.json is damaged (%w). If you remove the file, you lose all pauses, approvals and past results", err)
	}
	if b.Format != schedule.Format {
		return nil, now, fmt.Errorf("pxrun-schedules.json has format %d: upgrade pxrun on this machine", b.Format)
	}
	return b, now, nil
}

const accessBoard = "access the schedule board"

// anyHost calls try with one node after the other as hosts[0], until one can answer. The one that is being restarted cannot.
func (st *Store) anyHost(ctx context.Context, purpose string, try func() error) error {
	var errs []error
	for range st.hosts {
		err := try()
		if err == nil {
			return nil
		}
		errs = append(errs, err)
		st.Close()
		st.hosts = append(st.hosts[1:], st.hosts[0])
		if ctx.Err() != nil {
			return errors.Join(errs...) // The last error is only the end of the context.
		}
	}
	return fmt.Errorf("cannot %s on any host:\n%w", purpose, cmp.Or(errors.Join(errs...), errors.New("the site has no hosts")))
}

func (st *Store) ask(ctx context.Context, c transport.Command) (r transport.Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	if st.conn == nil {
		conn, err := st.cfg.Open(ctx, st.hosts[0])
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
