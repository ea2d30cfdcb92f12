package controller

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

func TestWordsOfAScript(t *testing.T) {
	require.Equal(t, lua.Table{
		List:  []lua.Value{"pve1", "=x", "1=2"},
		Named: map[string]lua.Value{"reboot": "no", "max-load": "a=b", "empty": ""},
	}, scriptArgsTable([]string{"pve1", "reboot=no", "=x", "max-load=a=b", "1=2", "empty="}))
}

func TestArgumentsOfARunbookAreWrittenAsOnTheCommandLine(t *testing.T) {
	for _, tt := range []struct {
		v    lua.Value
		want string
	}{
		{"5m", "5m"},
		{2.0, "2"},
		{true, "true"},
		{[]lua.Value{"a", 1.0}, `["a",1]`},
		{map[string]lua.Value{"worker": "shutdown"}, `{"worker":"shutdown"}`},
	} {
		got, err := argumentText(tt.v)
		require.NoError(t, err)
		require.Equal(t, tt.want, got)
	}
	for _, v := range []lua.Value{secret.New("x"), []lua.Value{map[string]lua.Value{"a": secret.New("x")}}} {
		_, err := argumentText(v)
		require.ErrorContains(t, err, "expected a string")
	}
}

func TestSecretsAreFoundInResults(t *testing.T) {
	redact := secret.NewRedactor(secret.New("correct-horse")).Redact
	require.False(t, hidesSecret(map[string]lua.Value{"a": []lua.Value{"fine", 1.0, nil, true}}, redact))
	require.True(t, hidesSecret(map[string]lua.Value{"a": []lua.Value{"is correct-horse"}}, redact))
	require.True(t, hidesSecret(map[string]lua.Value{"correct-horse": 1.0}, redact))
}
