package sshx

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/pxrun/pxrun/internal/base/input"
)

// directive is one line of an OpenSSH client configuration.
type directive struct {
	name     string   // as written
	keyword  string   // in lower case
	rest     string   // the text after the keyword
	args     []string // rest, split into words
	place    string   // "file:line"
	position int      // from 1, in the order in which ssh reads all files
	trusted  bool     // only the user or root can write its file
	included [][]directive
}

// configParser reads ssh_config files, and the files that they include.
type configParser struct {
	home     string
	position int
	open     []string // the chain of includes
	notes    []string
}

// maxIncludes is how deep Include may nest, as in OpenSSH.
const maxIncludes = 16

// file parses one file; a missing one is empty. Relative includes start at base.
func (p *configParser) file(path, base string) ([]directive, error) {
	if len(p.open) > maxIncludes || slices.Contains(p.open, path) {
		p.notes = append(p.notes, path+": Include is nested too deeply, so this file is skipped")
		return nil, nil
	}
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	data, err := input.Load(path, input.Foreign)
	if err != nil {
		return nil, err
	}
	p.open = append(p.open, path)
	defer func() { p.open = p.open[:len(p.open)-1] }()
	var list []directive
	trusted := onlyOwnerWrites(info)
	for i, line := range strings.Split(string(data), "\n") {
		name, rest := splitDirective(line)
		p.position++
		d := directive{
			name: name, keyword: strings.ToLower(name), rest: rest, args: splitWords(rest),
			place: fmt.Sprintf("%s:%d", path, i+1), position: p.position, trusted: trusted,
		}
		if d.keyword == "include" {
			if d.included, err = p.include(d.args, base); err != nil {
				return nil, err
			}
		}
		if len(d.args) > 0 {
			list = append(list, d)
		}
	}
	return list, nil
}

func (p *configParser) include(patterns []string, base string) ([][]directive, error) {
	var files [][]directive
	for _, pattern := range patterns {
		if pattern = expandHome(pattern, p.home); !filepath.IsAbs(pattern) {
			pattern = filepath.Join(base, pattern)
		}
		paths, err := filepath.Glob(pattern)
		if err != nil {
			return nil, fmt.Errorf("include %s: %w", pattern, err)
		}
		for _, path := range paths {
			if isHidden(path) && !isHidden(pattern) {
				continue // as glob(3)
			}
			file, err := p.file(path, base)
			if err != nil {
				return nil, err
			}
			files = append(files, file)
		}
	}
	return files, nil
}

func isHidden(path string) bool { return strings.HasPrefix(filepath.Base(path), ".") }

// onlyOwnerWrites is OpenSSH's condition for a configuration file.
func onlyOwnerWrites(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && (stat.Uid == 0 || int(stat.Uid) == os.Getuid()) && info.Mode().Perm()&0o022 == 0
}

// mayRun refuses the command of a line that another user could have written.
func (d directive) mayRun() error {
	if d.trusted {
		return nil
	}
	return fmt.Errorf("%s: %s is not run, because other users can write the file; check its owner and run chmod go-w", d.place, d.name)
}

// splitDirective cuts "Keyword value" and "Keyword=value".
func splitDirective(line string) (keyword, rest string) {
	line = strings.TrimSpace(line)
	i := strings.IndexAny(line, " \t=")
	if i <= 0 || line[0] == '#' {
		return "", ""
	}
	return line[:i], strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(line[i:]), "="))
}

// splitWords splits at blanks, with quotes and backslashes, up to a word that begins with #.
func splitWords(text string) []string {
	var words []string
	for {
		if text = strings.TrimLeft(text, " \t"); text == "" || text[0] == '#' {
			return words
		}
		var word []byte
		var open byte // the quote that is open
		for ; text != "" && (open != 0 || text[0] != ' ' && text[0] != '\t'); text = text[1:] {
			switch c := text[0]; {
			case c == '\\' && len(text) > 1 && (strings.Contains(`\"'`, text[1:2]) || open == 0 && text[1] == ' '):
				text = text[1:]
				word = append(word, text[0])
			case open == 0 && (c == '"' || c == '\''):
				open = c
			case c == open:
				open = 0
			default:
				word = append(word, c)
			}
		}
		words = append(words, string(word))
	}
}

// followed are the directives that have an effect here.
var followed = []string{
	"hostname", "user", "port", "identityfile", "identitiesonly", "identityagent", "certificatefile", "proxyjump", "proxycommand",
	"proxyusefdpass", "hostkeyalias", "userknownhostsfile", "globalknownhostsfile", "stricthostkeychecking", "knownhostscommand",
	"revokedhostkeys",
}

// accumulates reports whether every line of a directive counts, rather than the first.
func accumulates(keyword string) bool {
	return keyword == "identityfile" || keyword == "certificatefile"
}

// harmless are directives whose absence a user of pxrun will not notice, so that they earn no note.
var harmless = []string{
	"addkeystoagent", "addressfamily", "batchmode", "ciphers", "compression", "connecttimeout",
	"connectionattempts", "controlmaster", "controlpath", "controlpersist", "escapechar", "exitonforwardfailure",
	"forwardagent", "forwardx11", "forwardx11trusted", "gssapiauthentication", "gssapidelegatecredentials", "hashknownhosts",
	"hostbasedauthentication", "hostkeyalgorithms", "ignoreunknown", "kexalgorithms", "loglevel", "macs",
	"passwordauthentication", "permitlocalcommand", "preferredauthentications", "pubkeyauthentication", "requesttty", "sendenv",
	"serveralivecountmax", "serveraliveinterval", "setenv", "tcpkeepalive", "updatehostkeys", "usekeychain", "visualhostkey",
	"xauthlocation", "checkhostip", "nohostauthenticationforlocalhost", "localforward", "remoteforward",
	"dynamicforward", "kbdinteractiveauthentication", "challengeresponseauthentication", "rekeylimit", "ipqos",
	"canonicaldomains", "canonicalizefallbacklocal", "canonicalizemaxdots", "canonicalizepermittedcnames", "casignaturealgorithms",
	"gssapikexalgorithms", "gssapikeyexchange", "hostbasedacceptedalgorithms", "protocol", "pubkeyacceptedalgorithms",
	"pubkeyacceptedkeytypes", "requiredrsasize",
}
