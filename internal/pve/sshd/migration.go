package sshd

import (
	"cmp"
	_ "embed"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
)

// AgainstSockets names the setting that keeps a client from a Unix socket of the server, or "". A secure live migration
// goes through one. sshd applies its limits for TCP to sockets too, although its manual does not say so.
func (s Settings) AgainstSockets() string {
	permitsAll := func(place string) bool { return place == "any" || place == "*:*" }
	switch {
	case s.is("disableforwarding", "yes"):
		return s.line("disableforwarding")
	case s.is("allowtcpforwarding", "no", "remote"):
		return s.line("allowtcpforwarding")
	case s.is("allowstreamlocalforwarding", "no", "remote"):
		return s.line("allowstreamlocalforwarding")
	case len(s["permitopen"]) > 0 && !slices.ContainsFunc(s["permitopen"], permitsAll):
		return s.line("permitopen")
	}
	return ""
}

// NodeKeyAgainstSockets names a key of some nodes whose options keep it from Unix sockets, or "". Proxmox VE gives each
// node's key the comment root@NODE.
func NodeKeyAgainstSockets(authorized string, nodes []string) string {
	for line := range strings.Lines(authorized) {
		key, ok := sshkey.Parse(line)
		node, _, _ := strings.Cut(strings.TrimPrefix(key.Comment, "root@"), ".")
		if !ok || !slices.Contains(nodes, node) {
			continue
		}
		options := strings.ToLower(key.Options)
		if strings.Contains(options, "command=") { // made for one job
			continue
		}
		limited := strings.Contains(options, "permitopen=") && !strings.Contains(options, `permitopen="*:*"`)
		if limited || sshkey.ForbidsForwarding(line, key.Fingerprint) {
			return fmt.Sprintf("the key %s has the options %s", key.Comment, key.Options)
		}
	}
	return ""
}

// MigrationRemedy lets live migrations through.
const MigrationRemedy = `allow root logins from the other nodes, for example under "Match User root Address NODES", with ` +
	"AllowTcpForwarding local, AllowStreamLocalForwarding local, PermitOpen any, DisableForwarding no, " +
	"and no restrictions on the nodes' keys"

//go:embed migration.sh
var migrationScript string

// MigrationRead asks a node's sshd about root's logins from some addresses; without any, from the other members.
func MigrationRead(from ...string) frame.Read {
	return frame.Read{
		Name: "h_sshd", Seconds: 10, Pmxcfs: true,
		Command: shellescape.QuoteCommand(append([]string{"sh", "-c", migrationScript, "sh"}, from...)),
	}
}

// AgainstMigration reads the answer to MigrationRead. why says what keeps live migrations from the node, or is "". look
// is the command that shows it.
func AgainstMigration(answer string) (why, look string) {
	parts := strings.Split(answer, "\n@ ")
	facts := ParseSettings(parts[0])
	forwarded := !facts.is("type", "insecure")
	for _, part := range parts[1:] {
		spec, text, _ := strings.Cut(part, "\n")
		s := ParseSettings(text)
		l := Login{User: User{Name: "root", UID: "0"}}
		_, from, _ := strings.Cut(spec, ",addr=")
		if !facts.Uses("guessed") {
			l.From, _ = netip.ParseAddr(from) // what is no address counts as unknown
		}
		setting := s.Against(l)
		if forwarded {
			setting = cmp.Or(setting, s.AgainstSockets())
		}
		if setting != "" {
			return fmt.Sprintf("sshd has %q", setting), "sshd -T -C " + spec
		}
	}
	if !forwarded {
		return "", ""
	}
	return NodeKeyAgainstSockets(parts[0], facts["peer"]), "cat /root/.ssh/authorized_keys"
}

// LimitsRead costs one grep, and so can travel with frequent reads. Unlimited understands its answer.
var LimitsRead = frame.Read{
	Name: "sshd_limits", Seconds: 2, Pmxcfs: true,
	Command: "sh -c " + shellescape.Quote(frame.Glob(Main+".d/*.conf")+`exec grep -hsiE `+
		`'^[^#]*((tcp|local|disable|port-)forwarding|permit(open|root)|restrict|(allow|deny)users|match|include)' `+
		Main+` "$@" /root/.ssh/authorized_keys`),
}

// Unlimited reports whether these settings are as Proxmox VE installs them, so that MigrationRead is not needed.
func Unlimited(answers frame.Answers) bool {
	return string(answers.Get(LimitsRead.Name).Text) == "Include "+Main+".d/*.conf\nPermitRootLogin yes\n"
}
