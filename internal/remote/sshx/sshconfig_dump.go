package sshx

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// dump is the output of ssh -G by keyword.
type dump map[string][]string

func parseDump(text string) (dump, error) {
	d := dump{}
	for line := range strings.Lines(text) {
		if keyword, value, _ := strings.Cut(strings.TrimSpace(line), " "); value != "" {
			d[keyword] = append(d[keyword], value)
		}
	}
	if d["hostname"] == nil || d["user"] == nil || d["port"] == nil {
		return nil, errors.New("hostname, user or port is missing from the output")
	}
	return d, nil
}

// settings turns ssh's answer into directives. The output does not tell defaults from configured values, loses the quotes of
// file lists, and expands ~ without regard to $HOME. So each value is traced back to the line that produces it. A value that
// is neither from such a line nor a default is taken as printed, ahead of all lines.
func (out dump) settings(own *reading) settings {
	t := own.local
	t.home, t.original, t.keyAlias = localAccount().home, own.query.name, cmp.Or(out["hostkeyalias"]...)
	t.host, t.user, t.port = out["hostname"][0], out["user"][0], out["port"][0]
	var s settings
	for _, keyword := range followed {
		values := out[keyword]
		switch {
		case keyword == "user" && own.query.user != "", keyword == "port" && own.query.port != "":
			values = own.settings.all(keyword) // hidden by the command line, and without effect
		case keyword == "identityfile" && areDefaultIdentities(values) && !slices.Equal(values, own.settings.all(keyword)):
			continue
		case values == nil && strings.HasPrefix(keyword, "proxy") && (out["proxyjump"] != nil || out["proxycommand"] != nil):
		case values == nil && isNone(own.settings.first(keyword)):
			s.add(own.settings.line(keyword)) // "none" is not printed
		}
		for _, value := range values {
			line, found := lists.Find(own.candidates, func(d directive) bool { return d.keyword == keyword && printsAs(d, value, t) })
			switch {
			case found:
				line.trusted = true // ssh has checked the file by its own rules
				s.add(line)
			case !isDefault(keyword, value, t):
				s.add(printedDirective(keyword, value))
			}
		}
	}
	return s
}

// printsAs reports whether ssh -G shows a line as value. Which paths it expands depends on its version.
func printsAs(d directive, value string, t tokens) bool {
	switch word := d.args[0]; d.keyword {
	case "hostname":
		return strings.EqualFold(expandHostName(word, t.original), value)
	case "hostkeyalias":
		return strings.EqualFold(word, value)
	case "proxycommand", "knownhostscommand":
		return d.rest == value
	case "proxyjump":
		bare := strings.NewReplacer("ssh://", "", "[", "", "]", "")
		return bare.Replace(word) == bare.Replace(value)
	case "identitiesonly", "proxyusefdpass", "stricthostkeychecking":
		return strings.EqualFold(word, value) || isYes(word) && isYes(value) || isNo(word) && isNo(value)
	case "user", "port":
		return word == value
	}
	expanded := lists.Map(d.args, t.path)
	return value == strings.Join(d.args, " ") || value == strings.Join(expanded, " ")
}

func isDefault(keyword, value string, t tokens) bool {
	switch keyword {
	case "hostname":
		return strings.EqualFold(value, t.original)
	case "user":
		return value == localAccount().name
	case "port":
		return value == "22"
	case "identitiesonly", "proxyusefdpass":
		return isNo(value)
	case "stricthostkeychecking":
		return value == "ask"
	case "userknownhostsfile":
		return printsAs(directive{args: userKnownHosts}, value, t)
	case "globalknownhostsfile":
		return value == strings.Join(globalKnownHosts(SystemDir), " ")
	}
	return false
}

// areDefaultIdentities recognizes ssh's built-in list, whose members vary with its version.
func areDefaultIdentities(paths []string) bool {
	const fewest = 4
	return len(paths) >= fewest && !slices.ContainsFunc(paths, func(path string) bool {
		kind, ok := strings.CutPrefix(path, "~/.ssh/id_")
		return !ok || strings.Contains(kind, "/")
	}) && slices.Contains(paths, "~/.ssh/id_ecdsa") && slices.Contains(paths, "~/.ssh/id_ed25519")
}

func printedDirective(keyword, value string) directive {
	if keyword == "hostname" || keyword == "identityagent" && filepath.IsAbs(value) {
		value = escapeTokens(value) // already expanded
	}
	d := directive{name: keyword, keyword: keyword, rest: value, args: []string{value}, place: "ssh -G", trusted: true}
	if strings.HasSuffix(keyword, "knownhostsfile") {
		d.args = strings.Fields(value)
	}
	if words := splitWords(value); keyword == "knownhostscommand" && len(words) > 0 {
		d.args = words
	}
	return d
}
