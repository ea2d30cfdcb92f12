package access

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
)

// Chore implements module.NeedsManualStep. No backup holds a password, or an account of a node.
func (a *userArgs) Chore() module.Chore {
	realm := realmOf(a.ID)
	name := strings.TrimSuffix(a.ID, "@"+realm)
	switch {
	case a.Ensure == "absent", a.ID == root, hasExpired(a.Expires):
	case realm == "pve" && a.Password.Empty():
		return module.Chore{
			Object:  a.ID,
			Text:    "user " + a.ID + " has no password. Set a password",
			Command: shellescape.QuoteCommand([]string{"pveum", "passwd", a.ID}),
			Done:    []string{"grep", "-qE", "^" + regexp.QuoteMeta(name) + ":", "/etc/pve/priv/shadow.cfg"},
		}
	case realm == "pam":
		return module.Chore{
			Object:  a.ID,
			Text:    "user " + a.ID + " needs a Linux account with a password on each node where it logs in. Add the account",
			Command: shellescape.QuoteCommand([]string{"adduser", name}),
			Done:    []string{"getent", "passwd", name},
		}
	}
	return module.Chore{}
}

// Chore implements module.NeedsManualStep.
func (a *tokenArgs) Chore() module.Chore {
	if a.Ensure == "absent" || hasExpired(a.Expires) {
		return module.Chore{}
	}
	return module.Chore{
		Object:  a.ID,
		Text:    "API token " + a.ID + " has a new secret, which its clients need. Read the secret",
		Command: shellescape.QuoteCommand([]string{"grep", "-F", a.ID + " ", tokenFile}),
	}
}

// Chore implements module.NeedsManualStep.
func (a *realmArgs) Chore() (chore module.Chore) {
	const lacks = "the realm for %s is missing %s. Set it in the realm's task as %s"
	binds := a.BindDN != nil && *a.BindDN != ""
	switch {
	case a.Ensure == "absent":
	case binds && a.Password.Empty():
		chore.Text = fmt.Sprintf(lacks, a.Server, "the password of "+*a.BindDN, "password")
	case a.Issuer != "" && a.ClientKey.Empty():
		chore.Text = fmt.Sprintf(lacks, a.Issuer, "the client secret, if the client uses one", "client_key")
	}
	return chore
}

func hasExpired(expires *string) bool {
	if expires == nil {
		return false
	}
	seconds, _ := expirySeconds(*expires) // validated
	return seconds > 0 && seconds < time.Now().Unix()
}
