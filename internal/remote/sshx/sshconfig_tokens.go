package sshx

import (
	"cmp"
	"crypto/sha1" //nolint:gosec // the token %C is defined by it
	"encoding/hex"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// account is the local user and machine.
type account struct{ name, home, machine string }

// localAccount leaves empty what the system does not know, as in a container without an entry for its user.
var localAccount = sync.OnceValue(func() account {
	var a account
	if u, err := user.Current(); err == nil {
		a.name, a.home = u.Username, u.HomeDir
	}
	if name, err := os.Hostname(); err == nil {
		a.machine = name
	}
	return a
})

// tokens are the values of the section TOKENS of ssh_config(5) for one connection.
type tokens struct {
	original, host, port, user, keyAlias, jump string

	home    string
	environ []string
}

var (
	percentToken = lazy.Compile(`%.`)
	pathToken    = lazy.Compile(`%.|\$\{\w+\}`)
	// shellSafe are names that no shell interprets and no program takes for an option.
	// Its Unicode classes are too expensive to compile at every start.
	shellSafe = lazy.Compile(`^([\pL\pN_.:/][\pL\pN_.:/@%+=-]*)?$`)
)

// path expands a leading ~, percent tokens and ${VARIABLE}.
func (t tokens) path(text string) string {
	return pathToken.ReplaceAllStringFunc(expandHome(text, escapeTokens(t.home)), t.value)
}

// command expands the percent tokens of shell text. They may stand inside quotes, so they cannot be quoted.
func (t tokens) command(text string) (string, error) {
	var err error
	text = percentToken.ReplaceAllStringFunc(text, func(token string) string {
		value := t.value(token)
		if strings.Contains("hknr", token[1:]) && !shellSafe.MatchString(value) {
			err = fmt.Errorf("%s is %q, which cannot be passed to a shell safely", token, value)
		}
		return value
	})
	return text, err
}

// value returns an unknown token or variable unchanged, so that it shows in the message about the missing file.
func (t tokens) value(token string) string {
	switch token {
	case "%%":
		return "%"
	case "%C":
		sum := sha1.Sum([]byte(localAccount().machine + t.host + t.port + t.user + t.jump)) //nolint:gosec // see the import
		return hex.EncodeToString(sum[:])
	case "%d":
		return t.home
	case "%h":
		return t.host
	case "%i":
		return strconv.Itoa(os.Getuid())
	case "%j":
		return t.jump
	case "%k":
		return cmp.Or(t.keyAlias, t.original)
	case "%L":
		short, _, _ := strings.Cut(localAccount().machine, ".")
		return short
	case "%l":
		return localAccount().machine
	case "%n":
		return t.original
	case "%p":
		return t.port
	case "%r":
		return t.user
	case "%u":
		return localAccount().name
	}
	return cmp.Or(getenv(t.environ, strings.Trim(token, "${}")), token)
}

func escapeTokens(text string) string { return strings.ReplaceAll(text, "%", "%%") }

// expandHostName expands the two tokens that HostName takes.
func expandHostName(text, name string) string {
	return strings.NewReplacer("%%", "%", "%h", name).Replace(cmp.Or(text, "%h"))
}

// expandHome replaces a leading ~.
func expandHome(path, home string) string {
	if path == "~" {
		return home
	}
	if rest, ok := strings.CutPrefix(path, "~/"); ok {
		return filepath.Join(home, rest)
	}
	return path
}

func getenv(environ []string, name string) string {
	for _, entry := range environ {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}
