package transport

import (
	"fmt"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/internal/base/secret"
)

// AnswerLimit bounds each stream of a command that does not Abridge. The configs of 5,000 guests with snapshots take a
// sixth of it.
const AnswerLimit = 64 << 20

// OutputLimit is how much of each stream is kept of a command that may Abridge: the first half and the last half of it.
const OutputLimit = 1 << 20

func (c Command) limit(stream Stream) int {
	limit := AnswerLimit
	if c.Abridge {
		limit = OutputLimit
	}
	if stream == Stdout {
		limit += c.Keep
	}
	return limit
}

// Whole returns a *CutError if output is missing that the command needs. Whatever makes a Result of a Capture returns
// that error instead of the result.
func (r Result) Whole(c Command) error {
	if r.Dropped == 0 || c.Abridge {
		return nil
	}
	return &CutError{Command: c.String(), Exit: r.Exit, Limit: c.limit(Stdout)}
}

// CutError is a command that ran to its end and printed more than is kept.
type CutError struct {
	Command     string
	Exit, Limit int
}

func (e *CutError) Error() string {
	return fmt.Sprintf("%s: exited with status %d, but its output exceeds the limit of %d MiB and cannot be used",
		e.Command, e.Exit, e.Limit>>20)
}

// Captured is the result of a command whose streams have ended. No part of a secret stays beside a gap.
func Captured(stdout, stderr *Capture, secrets *secret.Redactor, exit int) Result {
	out, dropped := stdout.kept(secrets)
	errs, more := stderr.kept(secrets)
	return Result{Stdout: out, Stderr: errs, Dropped: dropped + more, Exit: exit}
}

// Abridged is the result as a command that may Abridge would have it.
func (r Result) Abridged(secrets *secret.Redactor) Result {
	var stdout, stderr Capture
	stdout.Add(r.Stdout)
	stderr.Add(r.Stderr)
	return Captured(&stdout, &stderr, secrets, r.Exit)
}

// Capture keeps a stream of a command in bounded memory: all of it up to a limit, and beyond that its head and its tail.
// It takes memory as the output comes.
type Capture struct {
	head    []byte
	blocks  []*block // continue the head until settle; a slice that grows would leave twice its size as garbage
	stored  int      // bytes in blocks
	tail    []byte
	oldest  int // where the tail begins: once full, it is a ring
	dropped int64
	extra   int // what the head takes beyond its half
}

const (
	half      = OutputLimit / 2
	blockSize = 4 << 10
)

type block [blockSize]byte

var spareBlocks = sync.Pool{New: func() any { return new(block) }}

// NewCapture makes the capture for one stream of a command.
func NewCapture(c Command, stream Stream) Capture {
	return Capture{extra: c.limit(stream) - OutputLimit}
}

// Add takes the next bytes of the stream.
func (c *Capture) Add(p []byte) {
	n := min(len(p), half+c.extra-len(c.head)-c.stored)
	c.store(p[:n])
	if p = p[n:]; len(p) == 0 {
		return
	}
	space := half - len(c.tail)
	n = min(len(p), space)
	c.tail, p = append(slices.Grow(c.tail, space), p[:n]...), p[n:]
	c.dropped += int64(len(p))
	for len(p) > 0 {
		n := copy(c.tail[c.oldest:], p)
		c.oldest, p = (c.oldest+n)%half, p[n:]
	}
}

func (c *Capture) store(p []byte) {
	for len(p) > 0 {
		if c.stored%blockSize == 0 {
			c.blocks = append(c.blocks, spareBlocks.Get().(*block))
		}
		n := copy(c.blocks[len(c.blocks)-1][c.stored%blockSize:], p)
		c.stored, p = c.stored+n, p[n:]
	}
}

// settle moves the blocks into the head and releases them.
func (c *Capture) settle() {
	c.head = c.wholeHead()
	for _, b := range c.blocks {
		spareBlocks.Put(b)
	}
	c.blocks, c.stored = nil, 0
}

func (c *Capture) wholeHead() []byte {
	head := slices.Grow(slices.Clip(c.head), c.stored)
	for i, b := range c.blocks {
		head = append(head, b[:min(blockSize, c.stored-i*blockSize)]...)
	}
	return head
}

// Bytes gives what was kept.
func (c *Capture) Bytes() []byte {
	if len(c.tail) == 0 {
		return c.wholeHead()
	}
	return slices.Concat(c.wholeHead(), c.tail[c.oldest:], c.tail[:c.oldest])
}

// kept is what Bytes gives, without parts of secrets at the gap, and how much is left out of it.
func (c *Capture) kept(secrets *secret.Redactor) ([]byte, int64) {
	c.settle()
	all := c.Bytes()
	if c.dropped == 0 {
		return all, 0
	}
	all, more := secrets.Join(all[:half+c.extra], all[half+c.extra:])
	return all, c.dropped + more
}
