// Package demo is pxrun demo: a simulated cluster is upgraded while its guests run. It types the commands that a user
// would, in a temporary folder with its own state.
package demo

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/examples"
)

// Command runs a command line of pxrun in this process, with all of its output to out. screen says that a person
// reads it.
type Command func(ctx context.Context, args []string, out io.Writer, screen bool) (exit int)

const (
	example   = "three-nodes"
	labUp     = "lab up --formed"
	upgrade   = "apply rolling_upgrade --lab --arg soak=0s"
	guestList = "lab guest list"
)

// Run plays the demo. It fails if a guest was restarted or an update is left, and leaves nothing behind.
func Run(ctx context.Context, out io.Writer, command Command) (err error) {
	dir, err := os.MkdirTemp("", "pxrun-demo-")
	if err != nil {
		return fmt.Errorf("%w\nSpecify a writable folder: TMPDIR=FOLDER pxrun demo", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	site, _ := examples.Find(example)
	if err := os.CopyFS(dir, site.Files); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	d := demo{command, dir, &screen{out: out, ctx: ctx, cancel: cancel}}
	err = d.play(ctx)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

type demo struct {
	command Command
	dir     string
	out     io.Writer
}

func (d demo) play(ctx context.Context) error {
	fmt.Fprintln(d.out, "Three simulated Proxmox VE nodes are upgraded while their guests run. No real host is contacted.")
	stop, err := d.startLab(ctx)
	defer stop()
	if err != nil {
		return err
	}
	before, err := d.guests(ctx)
	if err != nil {
		return err
	}
	for _, line := range []string{upgrade + " --auto-approve", guestList} {
		fmt.Fprintf(d.out, "\n$ pxrun %s\n", line)
		if exit := d.command(ctx, d.args(line), d.out, true); exit != 0 {
			return fmt.Errorf("the demo failed: pxrun %s ended with exit status %d", line, exit)
		}
	}
	after, err := d.guests(ctx)
	if err != nil {
		return err
	}
	left, err := query[updates](ctx, d, "lab updates list")
	if err != nil {
		return err
	}
	running, err := verify(before, after, left)
	if err != nil {
		return fmt.Errorf("the demo failed: %w", err)
	}
	fmt.Fprintf(d.out, `
The lab confirms: all updates are installed, all %d running guests still run, and none was restarted.
For your own cluster, type pxrun init root@NODE. To repeat this manually, run in an empty folder:
  pxrun init --example %s
  pxrun %s --detach
  pxrun %s
`, running, example, labUp, upgrade)
	return nil
}

func (d demo) args(line string) []string {
	return append(strings.Fields(line), "-i", d.dir, "--state-dir", filepath.Join(d.dir, "state"))
}

// startLab returns when the lab is ready. It lives in this process, so it cannot outlive the demo.
func (d demo) startLab(ctx context.Context) (stop func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	from, to := io.Pipe()
	var lab sync.WaitGroup
	lab.Go(func() {
		d.command(ctx, d.args(labUp+" --json"), to, false)
		_ = to.Close()
	})
	line, _ := bufio.NewReader(from).ReadBytes('\n') // the lab's addresses, or an error
	_ = from.Close()
	var first struct{ Type string }
	if json.Unmarshal(line, &first) != nil || first.Type != "lab" {
		err = fmt.Errorf("the demo's lab did not start: %s", bytes.TrimSpace(line))
	}
	return func() { cancel(); lab.Wait() }, err
}

// query runs a command and decodes its objects.
func query[T any](ctx context.Context, d demo, line string) ([]T, error) {
	var out bytes.Buffer
	if d.command(ctx, d.args(line+" --json"), &out, false) != 0 {
		return nil, fmt.Errorf("pxrun %s: %s", line, bytes.TrimSpace(out.Bytes()))
	}
	var all []T
	for decoder := json.NewDecoder(&out); decoder.More(); {
		var one T
		if err := decoder.Decode(&one); err != nil {
			return nil, fmt.Errorf("pxrun %s: %w", line, err)
		}
		all = append(all, one)
	}
	return all, nil
}

func (d demo) guests(ctx context.Context) (all []guest, err error) {
	objects, err := query[struct{ Guest guest }](ctx, d, guestList)
	for _, o := range objects {
		all = append(all, o.Guest)
	}
	return all, err
}

type guest struct {
	ID, Boots int
	Runs      []string
}

type updates struct {
	Host     string
	Packages []string
}

// verify counts the guests that ran throughout.
func verify(before, after []guest, left []updates) (running int, err error) {
	for _, was := range before {
		if len(was.Runs) == 0 {
			continue
		}
		if !slices.ContainsFunc(after, func(g guest) bool { return g.ID == was.ID && g.Boots == was.Boots && len(g.Runs) == 1 }) {
			return 0, fmt.Errorf("guest %d was stopped or restarted", was.ID)
		}
		running++
	}
	for _, u := range left {
		if len(u.Packages) > 0 {
			return 0, fmt.Errorf("%s still has pending updates: %s", u.Host, strings.Join(u.Packages, ", "))
		}
	}
	if running == 0 {
		return 0, errors.New("no guest was running")
	}
	return running, nil
}

// screen ends the demo when its output is gone, and is silent once the demo has ended: an interrupted run would tell
// how to resume on a lab that no longer exists.
type screen struct {
	mu     sync.Mutex
	out    io.Writer
	ctx    context.Context
	cancel context.CancelCauseFunc
}

func (s *screen) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return len(p), nil
	}
	n, err := s.out.Write(p)
	if err != nil {
		s.cancel(err)
	}
	return n, err
}
