package system

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/login"
)

var passwordHash = lazy.Compile(`^\$[0-9a-z]+\$[./0-9A-Za-z$=]{20,}$`)

// readPassword prints only a digest of the hash of the user $1. Without the salt, no password can be tried against it.
const readPassword = `# read a password's digest
entry=$(getent shadow "$1") || [ $? -eq 2 ] || { echo "getent shadow failed" >&2; exit 1; }
printf '%s\n' "$entry" | cut -d : -f 2 | sha256sum
`

func (a accountArgs) passwordReads() []transport.Command {
	if a.PasswordHash.Empty() || a.Ensure == "absent" {
		return nil
	}
	return []transport.Command{{Script: readPassword, Argv: []string{a.Name}, Timeout: probeLimit}}
}

// needsPassword reports whether pxrun's own login, or its sudo, may rest on the account's password.
func (s accountState) needsPassword(besideKey bool) bool {
	return s.exists && s.login && (s.loginKey == "" || s.loginKey == "none" || besideKey)
}

func (a accountArgs) planPassword(ctx context.Context, t module.Target, s accountState) ([]module.Change, error) {
	reads, host := a.passwordReads(), t.Host()
	if len(reads) == 0 {
		return nil, nil
	}
	r, err := run(ctx, t, reads[0])
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte(a.PasswordHash.Reveal()+"\n")))
	if err != nil || strings.HasPrefix(r.Out(), digest) {
		return nil, err
	}
	summary := "set the password of " + a.Name
	if s.needsPassword(s.logins.Answered() || !host.SSH.Become.Password.Empty()) {
		if r := s.logins.Unless(login.OfPxrun, &module.Refusal{
			Host: host.Name, Gate: summary, Saw: "pxrun logs in with this account, and may need its current password",
			Fix: "log in with a key and passwordless sudo, or as another user",
		}); r != nil {
			return nil, r
		}
	}
	line := a.Name + ":" + a.PasswordHash.Reveal() + "\n"
	return []module.Change{{
		ID: host.Name + "/password", Host: host.Name, Summary: summary, Action: module.Update, Intent: edit{},
		After: secret.Masked, Inputs: digest,
		Apply: func(ctx context.Context, t module.Target) error {
			_, err := run(ctx, t, transport.Command{Argv: []string{"chpasswd", "-e"}, Stdin: []byte(line), Mutates: true})
			return err
		},
	}}, nil
}
