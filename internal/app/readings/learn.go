package readings

import (
	"net/url"
	"strings"
	"unicode"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// Mask recognizes a credential by its place, such as after "password=". The same value may also occur in a name, a tag
// or an error message. This file collects such values, so that the redactor masks them everywhere.

// minEmbedded is the length from which a credential that has letters and digits is also masked within a longer word.
const minEmbedded = 6

var (
	// credentialPlaces have a credential as their second group.
	credentialPlaces = []*lazy.Regexp{
		lazy.Compile(`(?i)((?:^|[^\w.-])` + secretName + `(?:\s*=\s*|"\s*:\s*|: +)|\s--?` + secretName + `\s+|\bbearer )(` + quotedOrWord + `)`),
		lazy.Compile(`(?i)` + linePrefix + secretName + `:?\s+)(\S.*)`),
		lazy.Compile(`(?i)((?:://|:\\/\\/|iscsi:|proxy\s*[:=]\s*)[^\s:/"]*:)([^\s"/][^\s"]*)@`),
		lazy.Compile(`(://)([^\s:/"]{16,})@`),
		lazy.Compile(`(?i)([?&;]` + secretName + `=)([^\s&;"']+)`),
		bareLogin,
	}
	longWord = lazy.Compile(`[\w!%+-]{8,}`)
	// aptListName escapes a part of a URL as apt does in the names of its list files.
	aptListName = strings.NewReplacer("_", "%5f", "=", "%3d", "~", "%7e")
)

// Learn adds to secrets the credentials that Mask removes from the answer to a question.
func Learn(q Question, text string, secrets *secret.Redactor) {
	lines := splitLines(secrets.Redact(text))
	for i, maskedLine := range maskLines(q, lines) {
		if maskedLine == lines[i] {
			continue
		}
		for _, token := range pathTokens(comment.ReplaceAllString(lines[i], "")) {
			secrets.Add(secret.New(token), secret.New(aptListName.Replace(token)))
		}
		for _, value := range credentialsIn(lines[i]) {
			if strings.Count(maskedLine, value) < strings.Count(lines[i], value) {
				learnValue(value, secrets)
			}
		}
	}
}

// credentialsIn returns the values in a line that may be credentials. The other words of notes and of unknown settings
// are left out: they often name nodes, interfaces and storages, which a report needs.
func credentialsIn(line string) (values []string) {
	for _, place := range credentialPlaces {
		for _, m := range place.FindAllStringSubmatch(line, -1) {
			values = append(values, strings.Trim(m[2], `\"' `))
		}
	}
	if comment.MatchString(line) || freeText.MatchString(line) {
		return values
	}
	for _, word := range longWord.FindAllString(line, -1) {
		mixedCase := word != strings.ToLower(word) && word != strings.ToUpper(word)
		if mixedCase && strings.ContainsFunc(word, unicode.IsDigit) {
			values = append(values, word)
		}
	}
	return values
}

func learnValue(value string, secrets *secret.Redactor) {
	if strings.HasPrefix(value, "/etc/") || strings.Contains(value, secret.Masked) { // a key's file is no secret
		return
	}
	unescaped, _ := url.PathUnescape(value)
	lower := strings.ToLower(value) // as in a tag
	secrets.AddFound(value, unescaped, lower)
	mixed := strings.ContainsFunc(value, unicode.IsDigit) && strings.ContainsFunc(value, unicode.IsLetter)
	if mixed && len(value) >= minEmbedded {
		secrets.Add(secret.New(value), secret.New(lower))
	}
}
