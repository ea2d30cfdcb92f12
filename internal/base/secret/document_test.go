package secret_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/assert"
	"github.com/zclconf/go-cty/cty"
)

func TestAFieldOfASecretDocumentIsMasked(t *testing.T) {
	const message = "user root at pve-one: enabled, but the password maple/otter was refused"
	const masked = "user root at pve-one: enabled, but the password " + secret.Masked + " was refused"
	for _, document := range []string{
		`{"user": "root", "password": "maple/otter", "host": "pve-one", "state": "enabled", "port": 5432}`,
		"{\r\n  \"db\": {\r\n    \"password\": \"maple\\/otter\"\r\n  }\r\n}\r\n",
		`[{"keys": ["first line\nmaple/otter"]}]`,
		`{"SecretString": "{\"password\": \"maple/otter\"}"}`,
		"DB_USER=root\nexport DB_PASSWORD='maple/otter'\nHOST=pve-one\n",
		"[client]\npassword = maple/otter\n",
		"db:\n  user: root\n  password: \"maple/otter\"\n",
	} {
		r := secret.NewRedactor(secret.New(document))
		r.Public("pve-one")
		assert.Equal(t, masked, r.Redact(message), document)
		assert.Equal(t, message, r.RedactCommand(message), "a mask would destroy a stored command")
	}

	r := &secret.Redactor{}
	r.AddMarked(cty.StringVal(`{"password": "maple/otter"}`).Mark(secret.Mark))
	assert.Equal(t, masked, r.Redact(message), "the output of a sensitive task")
}
