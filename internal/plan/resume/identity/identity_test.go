package identity_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

type guards struct {
	Unless string `hcl:"unless,optional"`
}

type arguments struct {
	Run     string            `hcl:"run"`
	Argv    []string          `hcl:"argv"`
	Env     map[string]string `hcl:"env"`
	Content secret.Text       `hcl:"content"`
	Source  schema.Path       `hcl:"source"`
	Vars    cty.Value         `hcl:"vars"`
	guards
}

func TestEachArgumentCounts(t *testing.T) {
	var d identity.Digester
	all := []arguments{
		{}, {Run: "a"}, {Argv: []string{"a b"}}, {Argv: []string{"a", "b"}}, {Env: map[string]string{"run": "a"}},
		{Content: secret.Hidden("a")}, {Content: secret.Hidden("b")}, {guards: guards{Unless: "a"}},
		{Vars: cty.StringVal("a").Mark(secret.Mark)}, {Vars: cty.StringVal("b").Mark(secret.Mark)},
	}
	for i, recorded := range all {
		for j, now := range all {
			assert.Equal(t, i == j, d.Compare(d.Of(recorded, false), &now) == identity.Same, "%d and %d", i, j)
		}
	}
}

func TestASourceCountsByItsContents(t *testing.T) {
	identityOf := func(text, source string) string {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "file"), []byte(text), 0o600))
		return new(identity.Digester).Of(arguments{Source: schema.Path(filepath.Join(dir, source))}, false)
	}
	for _, source := range []string{"file", "."} {
		first := identityOf("a", source)
		assert.Equal(t, first, identityOf("a", source))
		assert.NotEqual(t, first, identityOf("b", source))
	}
}

func TestSecretsCannotBeTestedWithoutTheKey(t *testing.T) {
	var first, other identity.Digester
	for _, args := range []arguments{{Content: secret.Hidden("a")}, {Env: map[string]string{"PASSWORD": "hunter22"}}} {
		assert.Equal(t, identity.Unknown, other.Compare(first.Of(args, false), args))
	}
	assert.Equal(t, identity.Unknown, other.Compare(first.Of(arguments{}, true), arguments{}))
}

func TestStoredIdentity(t *testing.T) {
	assert.Equal(t, identity.Same, new(identity.Digester).Compare("1c907aca43491709", arguments{Run: "true", guards: guards{Unless: "false"}}))
}

type template struct {
	arguments
	text secret.Text
}

func (a template) TextFromFiles() (secret.Text, bool) { return a.text, a.text.Reveal() != "" }

func TestStoredIdentityOfATemplate(t *testing.T) {
	const withoutText = "1c907aca43491709"
	var d identity.Digester
	args := arguments{Run: "true", guards: guards{Unless: "false"}}
	first, edited := template{args, secret.Plain("a")}, template{args, secret.Plain("b")}
	recorded := d.Of(first, false)
	assert.Equal(t, withoutText+"+c33ea8a816ee9110", recorded)
	assert.Equal(t, withoutText, d.Of(template{arguments: args}, false))
	assert.Equal(t, identity.Same, d.Compare(recorded, first))
	assert.Equal(t, identity.Different, d.Compare(recorded, edited))
	assert.Equal(t, identity.Same, d.Compare(withoutText, first))
	assert.True(t, identity.Equal(withoutText, recorded))
	assert.False(t, identity.Equal(recorded, d.Of(edited, false)))

	hidden := template{args, secret.Hidden("a")}
	assert.Equal(t, identity.Unknown, new(identity.Digester).Compare(d.Of(hidden, false), hidden))
}
