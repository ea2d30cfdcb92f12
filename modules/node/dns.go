package node

import (
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

const (
	dnsServers = "dns_servers"
	dnsSearch  = "dns_search"
	// maxServers is the limit of both the resolver and the API.
	maxServers = 3
)

var domain = lazy.Compile(`^(\.|[\w-]+(\.[\w-]+)*\.?)$`)

func list(text string) []string { return object.Field{}.Elements(text) }

// parseResolver reads resolv.conf as the resolver does: the last search or domain line counts, and the first servers.
func parseResolver(text string) object.Values {
	var search, servers []string
	for line := range strings.Lines(text) {
		if comment := strings.IndexAny(line, "#;"); comment >= 0 {
			line = line[:comment]
		}
		switch words := strings.Fields(line); {
		case len(words) < 2:
		case words[0] == "search" || words[0] == "domain":
			search = words[1:]
		case words[0] == "nameserver" && len(servers) < maxServers:
			servers = append(servers, words[1])
		}
	}
	return object.Values{dnsSearch: strings.Join(search, ","), dnsServers: canonicalServers(servers)}
}

// canonicalServers spells addresses in one way and drops repetitions, as Proxmox VE does when it writes them.
func canonicalServers(servers []string) string {
	var unique []string
	for _, server := range servers {
		if address, err := netip.ParseAddr(server); err == nil {
			server = address.String()
		}
		unique = lists.AppendNew(unique, server)
	}
	return strings.Join(unique, ",")
}

func checkServers(servers []string) error {
	if len(servers) > maxServers {
		return fmt.Errorf("a node uses at most %d name servers", maxServers)
	}
	for _, server := range servers {
		if a, err := netip.ParseAddr(server); err != nil || a.IsUnspecified() || a.IsMulticast() || a.Zone() != "" {
			return fmt.Errorf("%q is not the IP address of a server, without a port or interface", server)
		}
	}
	return nil
}

func checkDomains(domains []string) error {
	for _, name := range domains {
		if !domain.MatchString(name) {
			return fmt.Errorf("%q is not a domain name", name)
		}
	}
	return nil
}

// resulting is the value of a field after a step.
func resulting(step reconcile.Step, name string) string {
	if value, declared := step.Want.Values[name]; declared {
		return value
	}
	return step.Have[name]
}

// dnsParams repeats what is not declared, because a call replaces both the domains and the servers.
func dnsParams(step reconcile.Step) url.Values {
	params := url.Values{"search": {strings.Join(list(resulting(step, dnsSearch)), " ")}}
	for i, server := range list(resulting(step, dnsServers)) {
		params.Set("dns"+strconv.Itoa(i+1), server)
	}
	return params
}

func omitDNS(_ string, have object.Values) (notes []string) {
	omit := func(name string, err error) {
		if err != nil {
			notes = append(notes, fmt.Sprintf("%s is not imported: %v", name, err))
			delete(have, name)
		}
	}
	omit(dnsServers, checkServers(list(have[dnsServers])))
	omit(dnsSearch, checkDomains(list(have[dnsSearch])))
	return notes
}
