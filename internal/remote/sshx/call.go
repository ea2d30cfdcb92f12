package sshx

import (
	"sync"
	"sync/atomic"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// sinks keep what a command prints and hand its lines on.
type sinks [2]sink

type sink struct {
	keep    transport.Capture
	split   *lineSplitter
	secrets *secret.Redactor
	// last has the latest lines of the error stream. Unlike keep, it can be read while the command runs.
	last *atomic.Value
}

// newSinks hands lines to the command's Output, if it has one: one at a time, although the two streams are read at once.
func newSinks(c transport.Command) sinks {
	s, last := sinks{{secrets: c.Secrets}}, new(atomic.Value)
	var one sync.Mutex
	for i := range s {
		stream := transport.Stream(i)
		s[i].keep = transport.NewCapture(c, stream)
		if c.Output == nil && stream == transport.Stdout {
			continue
		}
		s[i].last = last
		s[i].split = &lineSplitter{blocks: c.OutputBlocks || c.Output == nil, secrets: c.Secrets, emit: func(line string) {
			if stream == transport.Stderr && line != "" {
				last.Store(line)
			}
			if c.Output != nil {
				one.Lock()
				defer one.Unlock()
				c.Output(stream, line)
			}
		}}
	}
	return s
}

// lastError is the last line that the command has printed on its error stream so far.
func (s *sinks) lastError() string {
	text, _ := s[transport.Stderr].last.Load().(string)
	return lastLines(text, 1)
}

func (s *sink) write(p []byte) {
	s.keep.Add(p)
	if s.split != nil {
		s.split.write(p)
	}
}

func (s *sink) end() {
	if s.split != nil {
		s.split.flush()
	}
}

// result may be called when both streams have ended.
func (s *sinks) result(exit int) transport.Result {
	out, errs := &s[transport.Stdout], &s[transport.Stderr]
	return transport.Captured(&out.keep, &errs.keep, out.secrets, exit)
}

// call is one frame of a session: what both streams bring up to its marker.
type call struct {
	streams []transport.Stream // those on which it has a marker
	cut     [2]cutter
	sinks   sinks
	status  [2]int
	observe func([]byte) // sees the error stream as it comes; may be nil
	open    atomic.Int32 // streams that have not ended
	done    chan struct{}
}

func newCall(marker string, command transport.Command) *call {
	cut := newCutter(marker)
	c := &call{cut: [2]cutter{cut, cut}, sinks: newSinks(command), done: make(chan struct{})}
	c.streams = []transport.Stream{transport.Stderr}
	if !printsOnlyErrors(command) {
		c.streams = append(c.streams, transport.Stdout)
	}
	c.open.Store(int32(len(c.streams)))
	return c
}

// feed gives the call the next bytes of one stream, and returns what lies behind its end. Each stream has one feeder.
func (c *call) feed(stream transport.Stream, p []byte) (rest []byte, ended bool, err error) {
	rest, status, ended, err := c.cut[stream].feed(p, func(p []byte) {
		c.sinks[stream].write(p)
		if c.observe != nil && stream == transport.Stderr {
			c.observe(p)
		}
	})
	if err != nil || !ended {
		return nil, false, err
	}
	c.status[stream] = status
	c.sinks[stream].end()
	if c.open.Add(-1) == 0 {
		close(c.done)
	}
	return rest, true, nil
}

// finished reports whether both streams have ended.
func (c *call) finished() bool { return c.open.Load() == 0 }

// result may be called when the call is done.
func (c *call) result() transport.Result { return c.sinks.result(c.status[transport.Stderr]) }

// said gives the last lines of what was printed. It may be called when nothing feeds the call any more.
func (c *call) said() string {
	for _, stream := range []transport.Stream{transport.Stderr, transport.Stdout} {
		if text := lastLines(string(c.sinks[stream].keep.Bytes()), 3); text != "" {
			return ": " + text
		}
	}
	return ""
}
