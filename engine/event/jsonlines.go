package event

import (
	"bufio"
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
)

// WriteJSON writes the event on a line of its own and flushes w. A block of output becomes one event for each of its lines.
func (e Event) WriteJSON(w *bufio.Writer) error {
	if block, isOutput := e.Body.(Output); isOutput {
		return e.writeOutputLines(w, block)
	}
	object, err := e.MarshalJSON()
	if err != nil {
		return err
	}
	_, _ = w.Write(append(object, '\n')) // Flush returns the error
	return w.Flush()
}

// writeOutputLines encodes the event only once, with an empty line, as a template. "seq" is always its first field and "line"
// its last, so everything between their values is common to all lines:
//
//	{"seq":7,...,"stream":"stdout","line":""}
//	        ^---------- common ----------^
func (e Event) writeOutputLines(w *bufio.Writer, block Output) error {
	e.Body = Output{Stream: block.Stream}
	template, err := e.MarshalJSON()
	if err != nil {
		return err
	}
	common := template[bytes.IndexByte(template, ',') : len(template)-len(`""}`)]
	for line := range block.Lines() {
		b := strconv.AppendUint(append(w.AvailableBuffer(), `{"seq":`...), e.Seq, 10)
		b = append(appendString(append(b, common...), line), "}\n"...)
		if len(b) > w.Available() {
			_ = w.Flush() // so that no write ends inside a line; Write returns the error
		}
		if _, err := w.Write(b); err != nil {
			return err
		}
		e.Seq++ // The bus has reserved one number for each line of the block.
	}
	return w.Flush()
}

func appendString(b []byte, s string) []byte {
	if strings.ContainsFunc(s, mayNeedEscape) {
		quoted, _ := json.Marshal(s) // never fails for a string
		return append(b, quoted...)
	}
	return append(append(append(b, '"'), s...), '"')
}

func mayNeedEscape(r rune) bool {
	return r < ' ' || r > '~' || r == '"' || r == '\\' || r == '<' || r == '>' || r == '&'
}
