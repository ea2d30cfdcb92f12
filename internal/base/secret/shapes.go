package secret

import (
	"encoding/base64"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

const (
	// shortestShape is a length below which no text has a private key or a token.
	shortestShape = 36
	// longestKey bounds how much of a stream is held as the start of a key.
	longestKey = 16 << 10
	// bareOpenSSH begins the base64 of every key in OpenSSH's format.
	bareOpenSSH = "b3BlbnNzaC1rZXktdjEA"
)

var (
	// privateKey captures the lines after the start of a key: long ones, and a last short one.
	privateKey = lazy.Compile(`(?:BEGIN[ +A-Z0-9]+PRIVATE[ +]KEY[ +A-Z]*-+(?:\s+[\w-]+:.{0,80}?)*|` +
		`Private-Lines: \d+|AGE-SECRET-KEY-1|` + bareOpenSSH + `)` +
		`((?:[^A-Za-z0-9]*[A-Za-z0-9+/=]{40,})+(?:[\s,"']+[A-Za-z0-9+/=]{8,})?)`)
	// keyStarts has a part of each alternative of privateKey. That pattern is slow, and many scripts mention other keys.
	keyStarts = []string{"PRIVATE", "Private-Lines", "AGE-SECRET", bareOpenSSH}
	keyLine   = lazy.Compile(`[A-Za-z0-9+/=]{8,}`)
	// encodedKey is "PRIVATE KEY---" in base64, from each of the three places at which a group of bytes can begin in it.
	encodedKey   = []string{"UFJJVkFURSBLRVkt", "UklWQVRFIEtFWS0t", "SVZBVEUgS0VZLS0t"}
	percentCodes = lazy.Compile(`(?:%[[:xdigit:]]{2})+`)
	unescape     = strings.NewReplacer(`\n`, "\n", `\r`, "\r", `\/`, "/")
	// apiToken captures a UUID after the ID of an API token, or after a name for its secret, as in the table of pveum.
	apiToken = lazy.Compile(`(?i)(?:@[\w.-]+![\w.-]+|token|token_?value|secret|\bvalue)\W{1,40}` +
		`([[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12})$`)
)

func mentionsKey(text string) bool {
	return strings.Contains(text, "KEY") || strings.Contains(text, "Private-Lines") || strings.Contains(text, bareOpenSSH)
}

// keyLines are the secret lines of the private keys in a text, which may be quoted or encoded for a URL or in base64.
func keyLines(text string) (lines []string) {
	for _, start := range encodedKey {
		if i := strings.Index(text, start); i >= 0 {
			decoded, _ := base64.StdEncoding.DecodeString(unescape.Replace(text[i:])) // what precedes an error is returned
			_, rest, _ := strings.Cut(string(decoded), "KEY")
			lines = append(lines, keyLines("BEGIN PRIVATE KEY"+rest)...)
		}
	}
	if !mentionsKey(text) {
		return lines
	}
	text = percentCodes.ReplaceAllStringFunc(unescape.Replace(text), func(codes string) string {
		plain, _ := url.PathUnescape(codes) // the pattern allows only valid codes
		return plain
	})
	if !slices.ContainsFunc(keyStarts, func(start string) bool { return strings.Contains(text, start) }) {
		return lines
	}
	for _, key := range privateKey.FindAllStringSubmatch(text, -1) {
		lines = append(lines, keyLine.FindAllString(key[1], -1)...)
	}
	return lines
}

// HasKey reports whether a text holds a private key.
func HasKey(text string) bool { return len(keyLines(text)) > 0 }

// apiTokens are the secrets of API tokens that a text names as such. All output passes here, so the pattern is tried only
// where a random UUID has its version.
func apiTokens(text string) (all []string) {
	for at := 0; ; {
		i := strings.Index(text[at:], "-4")
		if at += i + 1; i < 0 || at+22 > len(text) {
			return all
		}
		if text[at+4] != '-' || text[at+9] != '-' {
			continue
		}
		if m := apiToken.FindStringSubmatch(text[max(at-160, 0) : at+22]); m != nil {
			all = append(all, m[1])
		}
	}
}

// Recognize learns the secrets in a text that are known by their shape: private keys and API tokens. From then on they
// are masked in every form, also a single line of a key. It does nothing on a nil Redactor.
func (r *Redactor) Recognize(text string) {
	if len(text) >= shortestShape {
		r.AddFound(slices.Concat(keyLines(text), apiTokens(text))...)
	}
}

// Follow returns Recognize for the lines of one stream, among which a key begins in one and goes on in the next.
func (r *Redactor) Follow() func(lines string) {
	var mu sync.Mutex
	held := ""
	return func(lines string) {
		mu.Lock()
		defer mu.Unlock()
		if held == "" && !mentionsKey(lines) {
			return
		}
		held += lines + "\n"
		if r.Recognize(held); len(held) > longestKey {
			_, held, _ = strings.Cut(held[len(held)-longestKey/2:], "\n")
		}
		if strings.LastIndex(held, "BEGIN ") <= strings.LastIndex(held, "END ") && !strings.Contains(held, "Private-Lines") {
			held = ""
		}
	}
}
