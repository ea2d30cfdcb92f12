// Package input reads what people write: text files in the forms that editors save them, data formats, and single values.
// Files, flags, variables and scripts all use it, so the same text means the same everywhere.
package input

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// The errors about encodings never quote the text, which may be secret.
var (
	errBrokenUTF16 = errors.New("the text starts with the byte order mark of UTF-16, but is not valid UTF-16; save it as UTF-8")
	errLeadingNUL  = errors.New("the text has a NUL byte at its start (UTF-16 without a byte order mark, or UTF-32?); save it as UTF-8")
)

// EncodingError reports a line that is not UTF-8.
type EncodingError struct{ Line int }

func (e *EncodingError) Error() string {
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

// Decode removes the byte order mark, and converts the text to UTF-8 if the mark is that of UTF-16. It leaves other bytes
// alone, also those that are not valid UTF-8.
func Decode(raw []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), raw)
	if err != nil {
		return nil, err
	}
	if bytes.IndexByte(text[:min(len(text), 2)], 0) >= 0 { // Wide characters without a mark would often pass as UTF-8.
		return nil, errLeadingNUL
	}
	if converted := !bytes.HasSuffix(raw, text); converted && !isUTF16Of(text, raw) {
		return nil, errBrokenUTF16
	}
	const mark = "\ufeff"
	for bytes.HasPrefix(text, []byte(mark)) { // Some tools add a mark to a text that has one.
		text = text[len(mark):]
	}
	return text, nil
}

// isUTF16Of reports whether raw encodes exactly the text. The decoder reports no error: it replaces what is invalid with U+FFFD.
func isUTF16Of(text, raw []byte) bool {
	return slices.ContainsFunc([]unicode.Endianness{unicode.LittleEndian, unicode.BigEndian}, func(order unicode.Endianness) bool {
		encoded, err := unicode.UTF16(order, unicode.UseBOM).NewEncoder().Bytes(text)
		return err == nil && bytes.Equal(encoded, raw)
	})
}

// Unmarked is Decode for a caller whose own parser judges the text. What cannot be decoded stays unchanged.
func Unmarked(raw string) string {
	text, err := Decode([]byte(raw))
	if err != nil {
		return raw
	}
	return string(text)
}

// Text decodes a program or a setting to valid UTF-8 with LF line ends.
func Text(raw []byte) ([]byte, error) { return Content(Normalize(raw)) }

// Content decodes a text that is passed on to valid UTF-8, with the line ends that it has.
func Content(raw []byte) ([]byte, error) {
	text, err := Decode(raw)
	if err != nil {
		return nil, err
	}
	if _, valid, err := transform.Bytes(encoding.UTF8Validator, text); err != nil {
		return nil, &EncodingError{Line: 1 + bytes.Count(text[:valid], []byte("\n"))}
	}
	return text, nil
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
	text, err := Decode(raw)
	switch {
	case err != nil, bytes.IndexByte(text, 0) >= 0:
		return text, err
	case bytes.IndexByte(text, '\n') < 0:
		return Normalize(text), nil
	}
	return replaceCRLF(text), nil
}

// Normalize decodes a text and turns CRLF and CR into LF. What cannot be decoded stays unchanged, so that a later Decode
// reports it.
func Normalize(raw []byte) []byte {
	text, err := Decode(raw)
	switch {
	case err != nil:
		return raw
	case bytes.IndexByte(text, '\r') < 0:
		return text
	}
	return bytes.ReplaceAll(replaceCRLF(text), []byte("\r"), []byte("\n"))
}

// replaceCRLF also handles CR CR LF, which a file has after it was converted twice.
func replaceCRLF(raw []byte) []byte {
	for range 2 {
		raw = bytes.ReplaceAll(raw, []byte("\r\n"), []byte("\n"))
	}
	return raw
}
