// Package input reads what people write: text files in the forms that editors save them, data formats, and single values.
// Files, flags, variables and scripts all use it, so the same text means the same everywhere.
package input

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

const byteOrderMark = "\xef\xbb\xbf"

// EncodingError reports a text that is not UTF-8. It never quotes the text, which may be secret.
type EncodingError struct {
	Encoding string // "UTF-16" or "UTF-32"; empty if the bytes do not tell
	Line     int
}

func (e *EncodingError) Error() string {
	if e.Encoding != "" {
		return fmt.Sprintf("the text is %s; save it as UTF-8", e.Encoding)
	}
	return fmt.Sprintf("line %d is not valid UTF-8 (Windows-1252 or Latin-1?); save the file as UTF-8", e.Line)
}

// SizeError reports input over its limit.
type SizeError struct{ Limit int }

func (e *SizeError) Error() string { return fmt.Sprintf("larger than %d KiB", e.Limit>>10) }

// ReadFile returns the bytes of a file or pipe, unchanged. It stops reading at limit.
func ReadFile(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > int64(limit) {
		return nil, fmt.Errorf("%s is %w", path, &SizeError{limit})
	}
	return Read(f, path, limit)
}

// Read returns the bytes of a stream, which errors call name. It stops reading at limit.
func Read(r io.Reader, name string, limit int) ([]byte, error) {
	raw, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if len(raw) > limit {
		return nil, fmt.Errorf("%s is %w", name, &SizeError{limit})
	}
	return raw, err
}

// HasSuffix reports whether a file name ends in a lower-case suffix, in whatever case it is written.
func HasSuffix(name, suffix string) bool { return strings.HasSuffix(strings.ToLower(name), suffix) }

// MaxFile is the limit for files that have no smaller one. It stops a disk image or a device from filling the memory.
const MaxFile = 256 << 20

// Load reads a file of up to MaxFile bytes and decodes it with Text, Content, Template or Foreign.
func Load(path string, decode func([]byte) ([]byte, error)) ([]byte, error) {
	raw, err := ReadFile(path, MaxFile)
	if err != nil {
		return nil, err
	}
	text, err := decode(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// Text decodes a program or a setting: UTF-8, without a byte order mark, with LF line ends.
func Text(raw []byte) ([]byte, error) { return Content(Normalize(raw)) }

// Content decodes a text that is passed on: UTF-8, without a byte order mark, with the line ends that it has.
func Content(raw []byte) ([]byte, error) {
	if err := RejectWide(raw); err != nil {
		return nil, err
	}
	if utf8.Valid(raw) {
		return trimMark(raw), nil
	}
	number := 0
	for line := range bytes.Lines(raw) {
		if number++; !utf8.Valid(line) {
			break
		}
	}
	return nil, &EncodingError{Line: number}
}

var directiveAfterCR = lazy.Compile(`(?s)\r(?:[^\n].*)?[$%]\{`)

// Template is Content for an HCL template. HCL takes everything after a lone carriage return literally, so that is refused where
// it would leave something unexpanded.
func Template(raw []byte) ([]byte, error) {
	text, err := Content(raw)
	if err == nil && bytes.IndexByte(text, '\r') >= 0 && directiveAfterCR.Match(text) {
		return nil, errors.New(`the template contains a carriage return without a line feed; save it with LF or CRLF line ends, or write ${"\r"}`)
	}
	return text, err
}

// Foreign decodes the file of a program that reads bytes, such as a shell or OpenSSH. It is like Text, but leaves alone what is
// legal there: 8-bit characters, a carriage return inside a line, and binary data.
func Foreign(raw []byte) ([]byte, error) {
	if err := RejectWide(raw); err != nil {
		return nil, err
	}
	switch {
	case bytes.IndexByte(raw, 0) >= 0:
		return raw, nil
	case bytes.IndexByte(raw, '\n') < 0:
		return Normalize(raw), nil
	}
	return replaceCRLF(trimMark(raw)), nil
}

// Normalize drops the byte order mark and turns CRLF and CR into LF.
func Normalize(raw []byte) []byte {
	if raw = trimMark(raw); bytes.IndexByte(raw, '\r') < 0 {
		return raw
	}
	return bytes.ReplaceAll(replaceCRLF(raw), []byte("\r"), []byte("\n"))
}

// replaceCRLF also handles CR CR LF, which a file has after it was converted twice.
func replaceCRLF(raw []byte) []byte {
	for range 2 {
		raw = bytes.ReplaceAll(raw, []byte("\r\n"), []byte("\n"))
	}
	return raw
}

func trimMark(raw []byte) []byte {
	for bytes.HasPrefix(raw, []byte(byteOrderMark)) {
		raw = raw[len(byteOrderMark):]
	}
	return raw
}

// RejectWide returns an *EncodingError for UTF-16 and UTF-32. Without a byte order mark they are often valid UTF-8, and show only
// by the zeros between their first letters.
func RejectWide(raw []byte) error {
	shape := bytes.Clone(raw[:min(len(raw), 8)])
	for i, b := range shape {
		if b != 0 && b < 0xfe {
			shape[i] = 'a'
		}
	}
	for _, form := range [][2]string{
		{"UTF-32", "\xff\xfe\x00\x00"}, {"UTF-32", "\x00\x00\xfe\xff"}, {"UTF-32", "a\x00\x00\x00a\x00\x00\x00"}, {"UTF-32", "\x00\x00\x00a\x00\x00\x00a"},
		{"UTF-16", "\xff\xfe"}, {"UTF-16", "\xfe\xff"}, {"UTF-16", "a\x00a\x00a\x00"}, {"UTF-16", "\x00a\x00a\x00a"},
	} {
		if bytes.HasPrefix(shape, []byte(form[1])) {
			return &EncodingError{Encoding: form[0], Line: 1}
		}
	}
	return nil
}
