package firewall

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

const namePattern = `[A-Za-z][A-Za-z0-9_-]+`

var referenceText = lazy.Compile(`^(\+?)(dc/|guest/|sdn/)?(` + namePattern + `)$`)

// reference names an alias or, with the mark "+", a set. Only the names of aliases ignore case.
type reference struct{ mark, scope, name string }

func parseReference(text string) (reference, bool) {
	m := referenceText.FindStringSubmatch(text)
	if m == nil {
		return reference{}, false
	}
	if m[1] == "" {
		m[3] = strings.ToLower(m[3])
	}
	return reference{m[1], m[2], m[3]}, true
}

// ofSDN reports whether SDN generates the set. No file has its content.
func (r reference) ofSDN() bool { return r.mark != "" && r.scope == "sdn/" }

// Fold lower-cases a source or destination as Proxmox VE does the names that a file defines. SDN's sets keep their
// capitals, which are those of the VNet.
func Fold(address string) string {
	const sdn = "+sdn/"
	if len(address) > len(sdn) && strings.EqualFold(address[:len(sdn)], sdn) {
		return sdn + address[len(sdn):]
	}
	return strings.ToLower(address)
}

// names are those of the sets for the mark "+", and those of the aliases otherwise.
func (f File) names(mark string) (names []string) {
	if mark != "" {
		for _, s := range f.Sets {
			names = append(names, s.Name)
		}
		return names
	}
	for _, a := range f.Aliases {
		names = append(names, strings.ToLower(a.Name))
	}
	return names
}

func (f File) defines(r reference) bool { return slices.Contains(f.names(r.mark), r.name) }

// alias is the network of an alias, which is not valid if the file has none of that name.
func (f File) alias(name string) netip.Prefix {
	for _, a := range f.Aliases {
		if strings.EqualFold(a.Name, name) {
			network, _ := parseNetwork(a.CIDR) // Check reports it
			return network.Masked()
		}
	}
	return netip.Prefix{}
}

func (f File) group(name string) (Group, bool) {
	return lists.Find(f.Groups, func(g Group) bool { return g.Name == name })
}

// qualify gives a reference the scope in which Proxmox VE finds it: a guest's own names hide the cluster's.
func (f File) qualify(r reference) reference {
	switch {
	case r.scope != "":
	case f.Scope == Guest && f.defines(r):
		r.scope = "guest/"
	default:
		r.scope = "dc/"
	}
	return r
}

func parseNetwork(text string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(text); err == nil && a.Zone() == "" {
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	network, err := netip.ParsePrefix(text)
	if err != nil {
		return network, fmt.Errorf("%q is not an IP address or a network", text)
	}
	return network, nil
}

// span is a network, or a range of addresses if that is not valid.
type span struct {
	network     netip.Prefix
	first, last netip.Addr
}

func (s span) contains(a netip.Addr) bool {
	return s.network.Contains(a) || s.first.IsValid() && s.first.Compare(a) <= 0 && a.Compare(s.last) <= 0
}

// parseSpans reads one range of addresses, or a list of addresses and networks.
func parseSpans(text string) (spans []span, err error) {
	if from, to, ok := strings.Cut(text, "-"); ok {
		first, errFirst := netip.ParseAddr(from)
		last, errLast := netip.ParseAddr(to)
		if errFirst != nil || errLast != nil || last.Less(first) || first.Is4() != last.Is4() || strings.Contains(text, "%") {
			return nil, fmt.Errorf("%q is not a single address range, such as 192.0.2.10-192.0.2.20", text)
		}
		return []span{{first: first, last: last}}, nil
	}
	for item := range strings.SplitSeq(text, ",") {
		network, err := parseNetwork(item)
		switch {
		case err != nil:
			return nil, fmt.Errorf("%w; an alias or an IP set (+NAME) cannot be part of a list", err)
		case network != network.Masked():
			return nil, fmt.Errorf("%s is not the first address of its network: write %s or %s", item, network.Masked(), network.Addr())
		case len(spans) > 0 && spans[0].first.Is4() != network.Addr().Is4():
			return nil, errMixed
		}
		spans = append(spans, span{network, network.Addr(), network.Addr()})
	}
	return spans, nil
}

var errMixed = errors.New("a rule cannot mix IPv4 and IPv6: write one rule for each")
