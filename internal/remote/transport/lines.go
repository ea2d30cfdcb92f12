package transport

import (
	"bytes"

	"github.com/pxrun/pxrun/internal/base/secret"
)

// MaxLine bounds a line that Command.Output receives; a longer one arrives in pieces.
const MaxLine = 64 << 10

// EmitPieces hands on the start of an unfinished line for as long as it exceeds MaxLine, and returns the rest. It cuts
// between words if it can, and never inside a secret: its halves would not be masked.
func EmitPieces(line []byte, secrets *secret.Redactor, emit func(string)) []byte {
	for len(line) >= MaxLine {
		n := MaxLine
		if i := bytes.LastIndexAny(line[MaxLine/2:MaxLine], " \t,"); i >= 0 {
			n = MaxLine/2 + i + 1
		}
		if n = secrets.Cut(line, n); n == 0 {
			break
		}
		emit(string(line[:n]))
		line = append(line[:0], line[n:]...)
	}
	return line
}
