package repo

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// hangRules are the mistakes of ADR 108 that one line shows. What allowed matches is taken out of the line first.
var hangRules = []struct {
	word             string // that the line must have, to save time
	mistake, allowed *regexp.Regexp
	advice           string
}{
	{
		"timeout ", regexp.MustCompile(`(^|[^-.\w])timeout ([0-9]|"?\$)`),
		regexp.MustCompile(`timeout \S+ (awk|cat|cmp|grep|ls|readlink|sed|stat|sync|test|ceph|corosync-\w+|` +
			`openssl|showmount|socat|ssh|` +
			`\$\(login|bash -c 'exec 3|python3 -c "\$neighbours)\b|"timeout \d+ pvesm|\(check[: ].*|(?i)look.*`),
		"a program may catch SIGTERM and keep its locks: use timeout -s KILL, or -k",
	},
	{
		"sync", regexp.MustCompile("(^|[;&|]|then|else|do)\\s*\\bsync(`|\\s*($|[;&|]))"),
		regexp.MustCompile(`sync -f -- "\$1/"; else sync`), // a user who may not read the folder has no other way
		"it waits for every share: name a file, with -f for its file system",
	},
	{
		"daemon-re", regexp.MustCompile(`systemctl daemon-re`), regexp.MustCompile(`past_dead_shares .*`),
		"it waits for the shares of /etc/fstab: use shares.Systemctl",
	},
}

func hangAdvice(line string) string {
	line = strings.ReplaceAll(strings.TrimSpace(line), `", "`, " ")
	if strings.HasPrefix(line, "//") || strings.HasPrefix(line, "#") {
		return ""
	}
	for _, r := range hangRules {
		if strings.Contains(line, r.word) && r.mistake.MatchString(r.allowed.ReplaceAllString(line, "")) {
			return r.advice
		}
	}
	return ""
}

func TestNoCommandInvitesAHang(t *testing.T) {
	for line, mistake := range map[string]bool{
		`timeout 60 ifreload -a`:              true,
		`[]string{"timeout", "5", "lvs"}`:     true,
		`cat >"$1" && sync && mv "$1" "$2"`:   true,
		`{"systemctl", "daemon-reload"}`:      true,
		`timeout -s KILL 60 ifreload -a`:      false,
		`timeout 5 cat "$1" && sync -f "$1"`:  false,
		`qm shutdown "$id" --timeout "$wait"`: false,
	} {
		require.Equal(t, mistake, hangAdvice(line) != "", line)
	}
	check := func(path string, _ fs.DirEntry, err error) error {
		isTest := strings.HasSuffix(path, "_test.go") || strings.Contains(path, "/testdata/")
		if err != nil || isTest || !slices.Contains([]string{".go", ".sh", ".lua"}, filepath.Ext(path)) {
			return err
		}
		text, err := os.ReadFile(path)
		for i, line := range strings.Split(string(text), "\n") {
			if advice := hangAdvice(line); advice != "" {
				t.Errorf("%s:%d: %s", path, i+1, advice)
			}
		}
		return err
	}
	for _, root := range []string{"engine", "internal", "modules", "runbooks"} {
		require.NoError(t, filepath.WalkDir(root, check))
	}
}
