package notify

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryFormOfATeamsWorkflowLeadsToItsAddress(t *testing.T) {
	const address = "https://flow.test:443/workflows/a/invoke?api-version=1&sp=%2Frun&sig=SIGNATURE"
	encoded := url.QueryEscape(address)
	for _, text := range []string{
		"teams+" + address,
		"teams:?host=" + encoded,
		"teams:/?host=" + encoded,
		"teams://?host=" + encoded,
		"teams:///?host=" + encoded + "&",
		"Teams:?color=good&Host=" + encoded + "&title=Night+shift",
		"teams:?host=" + address,
		"teams://?title=x&host=" + address + "&color=good",
		"teams://?host=" + strings.NewReplacer("%", "%25", "&", "%26").Replace(address),
	} {
		to, err := resolve(text)
		require.NoError(t, err, text)
		require.Equal(t, "teams+"+address, to.url.String(), text)
		require.Equal(t, "wrong: ***", secretsOf(to.url).mask("wrong: SIGNATURE"), text)
	}
}
