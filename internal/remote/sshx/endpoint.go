package sshx

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/inventory"
)

// endpoint is how one host is reached and logged in to: the inventory's word, then ssh_config's, then OpenSSH's custom.
type endpoint struct {
	name      string // for people
	address   string
	way       way
	port      int
	keyName   string // what known_hosts calls it, if not its address
	user      string
	namedHost string // what known_hosts calls it after "ssh NAME", or before it moved

	// ignoredHostName is the HostName of a host whose address is another IP address.
	ignoredHostName string

	identities     []string // key files that were named
	defaults       bool     // none was named: the usual files
	named          bool     // the inventory named them, so that a missing one is an error
	identitiesOnly bool
	certificates   []string
	agent          string // its socket
	password       secret.String
	passphrase     secret.String

	policy      inventory.HostKeyPolicy
	pinned      string // the inventory's host_key
	knownHosts  []string
	globalHosts []string // the machine's files of known hosts
	ownTrust    bool     // the inventory named knownHosts, so globalHosts can only revoke
	revokedKeys []string // the files of RevokedHostKeys
	keysCommand *knownHostsCommand

	proxy    string     // the ProxyCommand; jump hosts come before it
	jump     []jumpHost // hops on the way, the one that is dialled first in front
	become   inventory.Become
	timeout  time.Duration
	sessions int
}

// The values that hold when nothing else is said.
const (
	defaultTimeout  = 20 * time.Second
	defaultSessions = 4
)

// target is the network address.
func (ep endpoint) target() string { return net.JoinHostPort(ep.address, strconv.Itoa(ep.port)) }

// place is where the connection goes: the target, unless the host has moved.
func (ep endpoint) place() string {
	return net.JoinHostPort(cmp.Or(ep.way.address, ep.address), strconv.Itoa(ep.port))
}

// resolve decides the endpoint of a host.
func resolve(h inventory.Host, cfg Config, config hostConfig, w way) (endpoint, error) {
	port, err := strconv.Atoi(cmp.Or(config.first("port"), "22"))
	if err != nil || port < 1 || port > 65535 {
		return endpoint{}, fmt.Errorf("%s: invalid Port %q", config.line("port").place, config.first("port"))
	}
	ep := endpoint{
		name:       cmp.Or(h.Name, h.Address),
		address:    h.Address,
		way:        w,
		port:       cmp.Or(h.SSH.Port, port),
		namedHost:  cmp.Or(h.PreviousAddress, config.namedHost),
		keyName:    strings.ToLower(config.first("hostkeyalias")),
		user:       cmp.Or(h.SSH.User, config.first("user"), cfg.defaultUser()),
		password:   h.SSH.Password,
		passphrase: h.SSH.Passphrase,
		policy:     h.SSH.HostKeys,
		pinned:     h.SSH.HostKey,
		become:     h.SSH.Become,
		timeout:    cmp.Or(h.SSH.ConnectTimeout, defaultTimeout),
		sessions:   cmp.Or(h.SSH.Sessions, defaultSessions),
	}
	if _, err := netip.ParseAddr(h.Address); err != nil {
		// An address stands for itself; a name may be an alias.
		ep.address = expandHostName(config.first("hostname"), h.Address)
	} else if name := config.first("hostname"); expandHostName(name, h.Address) != h.Address {
		ep.ignoredHostName = name
	}
	if ep.become.Method != "" && ep.become.Method != "sudo" {
		return endpoint{}, fmt.Errorf("the \"become\" method %q is not known; use \"sudo\"", ep.become.Method)
	}
	if ep.policy == "" && strings.EqualFold(config.first("stricthostkeychecking"), "accept-new") {
		ep.policy = inventory.HostKeysAcceptNew
	}
	t := tokens{
		original: cmp.Or(config.alias, ep.name), host: ep.address, port: strconv.Itoa(ep.port), user: ep.user, keyAlias: ep.keyName,
		jump: config.first("proxyjump"), home: cfg.Home, environ: cfg.Environ,
	}
	ep.setKeys(h, cfg, config.settings, t)
	if ep.keysCommand, err = newKnownHostsCommand(config.line("knownhostscommand"), t); err != nil {
		return ep, err
	}
	if ep.jump, err = hops(h, cfg.Site, config.settings, t); err != nil || len(ep.jump) > 0 {
		return ep, err
	}
	t.host = cmp.Or(w.address, t.host)
	ep.proxy, err = proxyCommand(config.settings, t)
	return ep, err
}

// proxyCommand is the shell text that connects to the host; empty for a direct connection.
func proxyCommand(config settings, t tokens) (string, error) {
	line := config.line("proxycommand")
	if line.rest == "" || isNone(line.args[0]) || isYes(config.first("proxyusefdpass")) {
		return "", nil
	}
	if err := line.mayRun(); err != nil {
		return "", err
	}
	command, err := t.command(line.rest)
	if err != nil {
		return "", fmt.Errorf("%s: %w", line.place, err)
	}
	return command, nil
}

// agentSocket interprets the value of IdentityAgent.
func agentSocket(value, usual string, t tokens) string {
	switch {
	case value == "" || value == "SSH_AUTH_SOCK":
		return usual
	case isNone(value):
		return ""
	case value[0] == '$' && isName(value[1:]):
		return getenv(t.environ, value[1:])
	}
	return t.path(value)
}

// userKnownHosts is the default of UserKnownHostsFile.
var userKnownHosts = []string{"~/.ssh/known_hosts", "~/.ssh/known_hosts2"}

// globalKnownHosts is the default of GlobalKnownHostsFile.
func globalKnownHosts(dir string) []string {
	return []string{filepath.Join(dir, "ssh_known_hosts"), filepath.Join(dir, "ssh_known_hosts2")}
}

// setKeys fills in the files that prove either side's identity.
func (ep *endpoint) setKeys(h inventory.Host, cfg Config, config settings, t tokens) {
	ep.agent = agentSocket(config.first("identityagent"), cfg.Agent, t)
	expand := func(paths []string) []string {
		var out []string
		for _, p := range paths {
			if p != "" && !strings.EqualFold(p, "none") {
				out = append(out, t.path(p))
			}
		}
		return out
	}
	ep.identities = expand(h.SSH.IdentityFiles)
	ep.named = len(ep.identities) > 0
	if !ep.named {
		ep.identities = expand(config.all("identityfile"))
		ep.identitiesOnly = isYes(config.first("identitiesonly"))
	}
	ep.defaults = len(ep.identities) == 0
	ep.certificates = expand([]string{h.SSH.Certificate})
	if len(ep.certificates) == 0 {
		ep.certificates = expand(config.all("certificatefile"))
	}
	ep.revokedKeys = expand(config.all("revokedhostkeys"))
	ep.knownHosts = expand(h.SSH.KnownHosts)
	if ep.ownTrust = len(ep.knownHosts) > 0; !ep.ownTrust {
		ep.knownHosts = expand(config.all("userknownhostsfile"))
	}
	if len(ep.knownHosts) == 0 && cfg.Home != "" {
		ep.knownHosts = expand(userKnownHosts)
	}
	if files := config.all("globalknownhostsfile"); len(files) > 0 {
		ep.globalHosts = expand(files)
	} else if cfg.SystemDir != "" {
		ep.globalHosts = globalKnownHosts(cfg.SystemDir)
	}
}

// hops lists the jump hosts of a host, in the order in which they are passed.
func hops(h inventory.Host, site *inventory.Site, config settings, t tokens) ([]jumpHost, error) {
	words := h.SSH.Jump
	if len(words) == 0 {
		proxy := strings.Join(config.all("proxyjump"), "")
		if proxy == "" || isNone(proxy) {
			return nil, nil
		}
		words = strings.Split(percentToken.ReplaceAllStringFunc(proxy, t.value), ",")
	}
	var list []jumpHost
	for _, word := range words {
		word = strings.TrimSpace(word)
		if site != nil {
			if known, ok := site.Host(word); ok {
				list = append(list, jumpHost{Host: known})
				continue
			}
		}
		hop, err := parseHop(word, h)
		if err != nil {
			return nil, err
		}
		list = append(list, jumpHost{Host: hop, proxyJump: len(h.SSH.Jump) == 0})
	}
	return list, nil
}

// parseHop reads user@host:port, which is trusted by the same rules as the host behind it.
func parseHop(word string, behind inventory.Host) (inventory.Host, error) {
	word = strings.TrimPrefix(word, "ssh://")
	hop := inventory.Host{Name: word, SSH: inventory.SSH{
		HostKeys: behind.SSH.HostKeys, KnownHosts: behind.SSH.KnownHosts, IdentityFiles: behind.SSH.IdentityFiles,
		Certificate: behind.SSH.Certificate, Passphrase: behind.SSH.Passphrase, ConnectTimeout: behind.SSH.ConnectTimeout,
		NoConfig: behind.SSH.NoConfig,
	}}
	to, err := input.ParseLogin(word)
	if err != nil {
		return hop, fmt.Errorf("jump host %q: %w", word, err)
	}
	hop.SSH.User, hop.Address, hop.SSH.Port = to.User, to.Host, to.Port
	return hop, nil
}
