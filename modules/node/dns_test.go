package node

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/stretchr/testify/require"
)

func TestResolverFiles(t *testing.T) {
	for text, want := range map[string][2]string{
		"": {"", ""},
		"domain old\nsearch\ta b # c\n#nameserver ::2\nnameserver 0::1":    {"a,b", "::1"},
		"nameserver ::4\nnameserver ::3\nnameserver ::2\nnameserver ::1\n": {"", "::4,::3,::2"},
	} {
		require.Equal(t, object.Values{dnsSearch: want[0], dnsServers: want[1]}, parseResolver(text), text)
	}
}

func TestInvalidArguments(t *testing.T) {
	for want, a := range map[string]optionsArgs{
		"needs at least one name server": {DNSServers: []string{}},
		"at most 3":                      {DNSServers: []string{"::1", "::2", "::3", "::4"}},
		`"0.0.0.0" is not`:               {DNSServers: []string{"0.0.0.0"}},
		`"dns.example" is not`:           {DNSServers: []string{"dns.example"}},
		"is not a domain name":           {DNSSearch: []string{"a b"}},
		"argument with the same name":    {Remove: []string{"timezone"}},
		"from 0 to 300":                  {Options: map[string]config.Scalar{"startall-onboot-delay": "301"}},
		"Latin-1":                        {Options: map[string]config.Scalar{"location": "name=Łódź,latitude=1,longitude=1"}},
		"MAC address":                    {Options: map[string]config.Scalar{"wakeonlan": "on"}},
	} {
		require.ErrorContains(t, a.Validate(), want)
	}
}
