package input

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

var dnsLabel = lazy.Compile(`^[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?$`)

// bare drops spaces around an address, and the brackets that URLs put around one of IPv6.
func bare(text string) string {
	text = strings.TrimSpace(text)
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		return text[1 : len(text)-1]
	}
	return text
}

// IP reads an IP address.
func IP(text string) (netip.Addr, error) { return netip.ParseAddr(bare(text)) }

// Network reads an address with a prefix length.
func Network(text string) (netip.Prefix, error) { return netip.ParsePrefix(bare(text)) }

// Address reads the IP address or DNS name of one host.
func Address(text string) (string, error) {
	text = bare(text)
	if a, err := netip.ParseAddr(text); err == nil {
		if a.IsUnspecified() || a.IsMulticast() {
			return "", fmt.Errorf("%q is not the address of a single host", text)
		}
		return text, nil
	}
	if err := rejectExtras(text); err != nil {
		return "", err
	}
	name := strings.TrimSuffix(text, ".")
	labels := strings.Split(name, ".")
	switch {
	case text == "":
		return "", errors.New("the address is empty")
	case strings.ContainsFunc(text, unicode.IsSpace):
		return "", fmt.Errorf("%q contains a space. Write one IP address or DNS name", text)
	case slices.ContainsFunc(labels, func(label string) bool { return !dnsLabel.MatchString(label) }):
		return "", fmt.Errorf("%q is neither an IP address nor a DNS name", text)
	case strings.Trim(labels[len(labels)-1], "0123456789") == "":
		return "", fmt.Errorf("%q is not a valid IP address: use four numbers from 0 to 255 without leading zeros", text)
	case len(name) > 253:
		return "", fmt.Errorf("the DNS name is too long: %d characters, but the limit is 253", len(name))
	}
	return text, nil
}

// rejectExtras names what was copied along with an address.
func rejectExtras(text string) error {
	if p, err := Network(text); err == nil {
		return fmt.Errorf("%q is a network. Write only the address: %q", text, p.Addr())
	}
	if err := rejectURL(text); err != nil {
		return err
	}
	switch l, err := ParseLogin(text); {
	case err == nil && l.User != "":
		return fmt.Errorf("%q includes a user. Write only the address, and set the user with ssh { user = %q }", text, l.User)
	case err == nil && l.Port != 0:
		return fmt.Errorf("%q includes a port. Write only the address, and set the port with ssh { port = %d }", text, l.Port)
	}
	return nil
}

func rejectURL(text string) error {
	if u, err := url.Parse(text); err == nil && u.Host != "" {
		return fmt.Errorf("%q is a URL. pxrun connects over SSH; write only the address: %q", u.Redacted(), u.Hostname())
	}
	return nil
}

// Login is an SSH destination. User and Port are zero if they were not given.
type Login struct {
	User, Host string
	Port       int
}

// ParseLogin reads [ssh://][USER@]HOST[:PORT]. HOST is not checked further: it may be an alias from ssh_config.
func ParseLogin(text string) (l Login, _ error) {
	rest := strings.TrimPrefix(strings.TrimSpace(text), "ssh://")
	if err := rejectURL(rest); err != nil {
		return l, err
	}
	at := strings.LastIndex(rest, "@")
	if at >= 0 {
		l.User, rest = rest[:at], rest[at+1:]
	}
	if host, port, err := net.SplitHostPort(rest); err == nil {
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil || n == 0 {
			return l, fmt.Errorf("invalid port %q: use a number from 1 to 65535", port)
		}
		rest, l.Port = host, int(n)
	}
	if l.Host = bare(rest); l.Host == "" || at == 0 {
		return l, fmt.Errorf("invalid host %q: use [USER@]HOST[:PORT]", text)
	}
	return l, nil
}
