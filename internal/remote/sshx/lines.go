package sshx

import (
	"bytes"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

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
