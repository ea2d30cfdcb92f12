package access

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

// As db8c2c9 stores them.
func TestStoredTokenAndAudit(t *testing.T) {
	const entry = `{"time":"2026-11-22T01:02:03Z","id":"01A","act":"request","outcome":"refused",` +
		`"person":{"name":"ann","role":"look","via":"token 0123456789ab"},"target":"site","address":"192.0.2.1",` +
		`"status":403,"reason":"no right","details":{"a":"b"},"omitted":2}`
	dir := storedkit.Folder(t, storedkit.Files{
		"audit.jsonl": entry + "\n",
		"tokens/0123456789ab.json": `{"id":"0123456789ab","person":"ann","role":"look",
			"created":"2026-11-22T01:02:03Z","expires":"2200-01-01T00:00:00Z",
			"sha256":"a9b0fd283d9084b51c5f5800f15f4316111aa72ad2b9ca3c1a45ca23b4574961"}`,
	})
	audit, err := OpenAudit(dir)
	require.NoError(t, err)
	entries, err := audit.Recent(10)
	require.NoError(t, err)
	storedkit.Kept(t, "["+entry+"]", entries)

	tokens, err := OpenTokens(dir, audit)
	require.NoError(t, err)
	grant, err := tokens.Verify("pxrt_0123456789ab_EXAMPLE")
	require.NoError(t, err)
	require.Equal(t, Person{Name: "ann", Role: Look, Via: "token 0123456789ab"}, grant.Person)
}
