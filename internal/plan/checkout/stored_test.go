package checkout

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStoredManifest(t *testing.T) {
	const text = `{"root":"/a","dir":"/a","home":"/root","file":"/a/p","fixed":["/v"],"salt":"UOLX4FD4OBOREFHMG2KVGPLWW4",
		"files":{"run.sh":{"sum":"sha256:e7ba6696232d849a07085dad187bce9eec66f852f0419c2cdb1896757c42b229","late":true}},
		"values":{"secret.token":{"sum":"argon2id-16:0471","moved":"argon2id-16:0000","optional":true}}}`
	var m Manifest
	require.NoError(t, json.Unmarshal([]byte(text), &m))
	again, err := json.Marshal(m)
	require.NoError(t, err)
	require.JSONEq(t, text, string(again))

	with := func(token string) []string {
		r := Of(Collect(t.Context()))
		r.File("/b/run.sh", []byte("true\n"))
		r.Value("secret.token", Secret, []byte(token))
		return m.Differences(r, Place{Root: "/b"}, true)
	}
	require.Empty(t, with("hunter2-of-the-review"))
	require.Equal(t, []string{"secret.token has a different value"}, with("another"))
}
