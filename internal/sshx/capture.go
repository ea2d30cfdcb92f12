package sshx

import (
	"bytes"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/secret"
	"github.com/pxrun/pxrun/internal/transport"
)

// capture keeps the head and the tail of a stream in bounded memory.
type capture struct {
	head    []byte
	blocks  []*block // continue the head until settle; a slice that grows would leave twice its size as garbage
	stored  int      // bytes in blocks
	tail    []byte
	oldest  int // where the tail begins: once full, it is a ring
	dropped int64
	extra   int // what the head takes beyond its half
}

const (
	half      = transport.OutputLimit / 2
	blockSize = 4 << 10
)

type block [blockSize]byte

var spareBlocks = sync.Pool{New: func() any { return new(block) }}

func (c *capture) write(p []byte) {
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

func (c *capture) store(p []byte) {
	for len(p) > 0 {
		if c.stored%blockSize == 0 {
			c.blocks = append(c.blocks, spareBlocks.Get().(*block))
		}
		n := copy(c.blocks[len(c.blocks)-1][c.stored%blockSize:], p)
		c.stored, p = c.stored+n, p[n:]
	}
}

// settle moves the blocks into the head and releases them.
func (c *capture) settle() {
	c.head = c.wholeHead()
	for _, b := range c.blocks {
		spareBlocks.Put(b)
	}
	c.blocks, c.stored = nil, 0
}

func (c *capture) wholeHead() []byte {
	head := slices.Grow(slices.Clip(c.head), c.stored)
	for i, b := range c.blocks {
		head = append(head, b[:min(blockSize, c.stored-i*blockSize)]...)
	}
	return head
}

// bytes gives what was kept.
func (c *capture) bytes() []byte {
	if len(c.tail) == 0 {
		return c.wholeHead()
	}
	return slices.Concat(c.wholeHead(), c.tail[c.oldest:], c.tail[:c.oldest])
}

// kept is what bytes gives, without parts of secrets at the gap, and how much is left out of it.
func (c *capture) kept(secrets *secret.Redactor) ([]byte, int64) {
	all := c.bytes()
	if c.dropped == 0 {
		return all, 0
	}
	all, more := secrets.Join(all[:half+c.extra], all[half+c.extra:])
	return all, c.dropped + more
}

// lineSplitter cuts a stream into lines.
type lineSplitter struct {
	partial []byte
	emit    func(line string)
	secrets *secret.Redactor
	blocks  bool // see transport.Command.OutputBlocks
}

// minBlock is how much must arrive at once to be handed on as a block.
const minBlock = 2 << 10

func (s *lineSplitter) write(p []byte) {
	if last := bytes.LastIndexByte(p, '\n'); s.blocks && last >= minBlock {
		s.line(p[:last])
		p = p[last+1:]
	}
	for {
		i := bytes.IndexByte(p, '\n')
		if i < 0 {
			break
		}
		s.line(p[:i])
		p = p[i+1:]
	}
	s.partial = transport.EmitPieces(append(s.partial, p...), s.secrets, s.emit)
}

func (s *lineSplitter) line(p []byte) {
	var text strings.Builder
	text.Grow(len(s.partial) + len(p))
	text.Write(s.partial)
	text.Write(p)
	s.partial = s.partial[:0]
	s.emit(text.String())
}

// flush hands on a last line that has no newline.
func (s *lineSplitter) flush() {
	if len(s.partial) > 0 {
		s.emit(string(s.partial))
		s.partial = nil
	}
}
