package pveproxy

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
)

// credential is a ticket or a CSRF token: a prefix, the time of issue, a separator and a signature by a key of the cluster.
type credential struct{ prefix, separator, keyFile string }

var (
	ticket    = credential{"PVE:root@pam:", "::", "/etc/pve/priv/authkey.key"}
	csrfToken = credential{"", ":", "/etc/pve/pve-www.key"}
)

// A credential is valid for two hours, and on a node whose clock is up to five minutes behind.
const (
	lifetime = 2 * time.Hour
	maxSkew  = 5 * time.Minute
)

func (c credential) issue(p *machine.Proc, at time.Time) (string, error) {
	key, err := p.View().ReadFile(c.keyFile)
	if err != nil {
		return "", err
	}
	text := fmt.Sprintf("%s%08X", c.prefix, at.Unix())
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return text + c.separator + base64.RawStdEncoding.EncodeToString(mac.Sum(nil)), nil
}

func (c credential) valid(p *machine.Proc, given string) bool {
	stamp, _, _ := strings.Cut(strings.TrimPrefix(given, c.prefix), ":")
	seconds, _ := strconv.ParseInt(stamp, 16, 64) // 0 is too old
	issued := time.Unix(seconds, 0)
	want, err := c.issue(p, issued)
	age := p.Machine.Now().Sub(issued)
	return err == nil && given == want && age > -maxSkew && age < lifetime
}

// authenticate returns why a call is refused, or "".
func authenticate(p *machine.Proc, c call) string {
	users, _ := p.View().ReadText("/etc/pve/user.cfg") // root exists without the file
	_, root, _ := strings.Cut(users, "user:root@pam:")
	switch {
	case c.ticket == "":
		return "No ticket"
	case !ticket.valid(p, c.ticket) || strings.HasPrefix(root, "0:"):
		return "Authentication failed!"
	case c.method != http.MethodGet && !csrfToken.valid(p, c.csrf):
		return "Permission denied - invalid csrf token"
	}
	return ""
}
