package reportkit

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/doctor"
	"github.com/pxrun/pxrun/internal/app/readings"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

type recording struct {
	report doctor.Report

	mu      sync.Mutex
	missing []string
}

// find selects a read by its name, so that a report outlives edits of the command. Among reads of the same name, the
// most similar command wins. A read without a name must share half of its words.
func (r *recording) find(q readings.Question) (found readings.Read) {
	best := -1.0
	if q.Name == "" {
		best = 0.5
	}
	for _, read := range r.report.Reads {
		if read.Question == q {
			return read
		}
		if read.Name != q.Name {
			continue
		}
		if score := similarity(withoutCephProgram(read.Command), withoutCephProgram(q.Command)); score > best {
			found, best = read, score
		}
	}
	return found
}

// similarity is the share of all words that both commands have.
func similarity(a, b string) float64 {
	words := func(text string) []string {
		all := strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
		slices.Sort(all)
		return slices.Compact(all)
	}
	all := len(words(a + " " + b))
	return float64(len(words(a))+len(words(b))-all) / float64(max(all, 1))
}

// conn plays one node in one phase.
type conn struct {
	*recording
	host, phase string
}

// answer is the node's last answer up to the end of the phase, or else its first.
func (c conn) answer(q readings.Question) readings.Answer {
	own := lists.Filter(c.find(q).Answers, func(a readings.Answer) bool { return a.Host == c.host })
	if len(own) == 0 {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.missing = lists.AppendNew(c.missing, c.host+": "+cmp.Or(q.Name, q.Command))
		return readings.Answer{}
	}
	for _, a := range slices.Backward(own) {
		if a.Phase == c.phase || a.Phase == controller.PhaseStatus {
			return a
		}
	}
	return own[0]
}

func joinLines(lines []string) []byte { return []byte(strings.Join(lines, "\n")) }

// Run implements transport.Conn.
func (c conn) Run(_ context.Context, command transport.Command) (transport.Result, error) {
	reads := frame.Commands(command)
	if old, found := c.findShellStops(command); found {
		return old, nil
	}
	if reads == nil {
		a := c.answer(readings.QuestionOf(command))
		if a.Error != "" {
			return transport.Result{}, errors.New(a.Error)
		}
		return transport.Result{Stdout: joinLines(a.Output), Stderr: joinLines(a.Stderr), Exit: a.Exit}, nil
	}
	answers := map[string]frame.Answer{}
	for name, text := range reads {
		a := c.answer(readings.Question{Name: name, Command: text})
		if a.Error != "" {
			return transport.Result{}, errors.New(a.Error)
		}
		answers[name] = frame.Answer{Text: joinLines(a.Output), RC: a.Exit}
	}
	return frame.Join(answers), nil
}

// Batch implements transport.Conn.
func (c conn) Batch(ctx context.Context, commands []transport.Command) (results []transport.Result, _ error) {
	for _, command := range commands {
		r, err := c.Run(ctx, command)
		if err != nil {
			return results, err
		}
		results = append(results, r)
	}
	return results, nil
}

func (conn) Put(context.Context, transport.File) error    { return errNotRecorded }
func (conn) Get(context.Context, string, io.Writer) error { return errNotRecorded }
func (conn) Close() error                                 { return nil }
