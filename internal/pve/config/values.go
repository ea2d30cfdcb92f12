package config

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Flag returns 1 or 0 for any of Proxmox's spellings of a boolean, and other text as it is.
func Flag(value string) string {
	switch {
	case Bool(value):
		return "1"
	case slices.Contains([]string{"off", "no", "false"}, strings.ToLower(value)):
		return "0"
	}
	return value
}

// Number returns a decimal number as Proxmox stores it, 7 for 007 and 1.5 for 1.50, and other text as it is.
func Number(value string) string {
	n, err := strconv.ParseFloat(value, 64)
	if err != nil || strings.Trim(value, "+-.0123456789") != "" {
		return value
	}
	return strconv.FormatFloat(n, 'f', -1, 64)
}

// Bytewise makes a character of each byte. Perl writes text without an encoding as Latin-1 if it can, so this is what
// to send for a file to hold the text in UTF-8.
func Bytewise(text string) string {
	characters := make([]rune, len(text))
	for i := range len(text) {
		characters[i] = rune(text[i])
	}
	return string(characters)
}

// Value returns an option as Proxmox reads it: a key without a value is 1.
func (s Section) Value(key string) string {
	if value, given := s.Values[key]; !given || value != "" {
		return value
	}
	return "1"
}

// SameValue reports whether Proxmox may have stored wanted as stored. It needs no list of the boolean options: only
// these are stored as 1 or 0 when they are given as a word. Spaces around a value are lost in the file.
func SameValue(stored, wanted string) bool {
	wanted = strings.TrimSpace(wanted)
	return stored == wanted || stored == Flag(wanted)
}

// SameProperties compares two property strings, whatever their order and their spelling of booleans and numbers.
func SameProperties(a, b, bare string) bool {
	return maps.EqualFunc(ParseProperties(a, bare), ParseProperties(b, bare), func(x, y string) bool {
		return Number(Flag(x)) == Number(Flag(y))
	})
}
