package api

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/server/webhook"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWebhookAnswersBeforeItActs(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	c, dir := newClient(t), t.TempDir()
	setup := exec.Command("sh", "-ec", `git init -b main; git add .; git -c user.name=ada -c user.email=ada@example.org commit -m site
		git remote add origin ../absent; git config branch.main.remote origin; git config branch.main.merge refs/heads/main`)
	setup.Dir, setup.Env = c.Dir, []string{"PATH=" + os.Getenv("PATH")}
	out, err := setup.CombinedOutput()
	require.NoError(t, err, "%s", out)
	hook := webhook.Hook{Site: "north", Action: webhook.ActionApply, Runbook: "hello", SecretFile: filepath.Join(dir, "secret")}
	require.NoError(t, os.WriteFile(hook.SecretFile, []byte("sixteen letters!\n"), 0o600))
	receiver := c.mount(webhook.Config{Hooks: []webhook.Hook{hook}, Dir: dir, Environ: setup.Env})
	c.Begin() // keeps the delivery pending

	const target = "POST /sites/north/webhook"
	push := `{"ref":"refs/heads/main","after":"` + strings.Repeat("a", 40) + `","runbook":"other"}`
	assert.Equal(t, "queued", c.call(target, push, 202)["result"])
	assert.Equal(t, "duplicate", c.call(target, push, 202)["result"])
	assert.Equal(t, "ignored", c.call(target, `{"hook_id":1}`, 202)["result"])
	c.call(target, `{"ref":"refs/heads/main","after":"--help"}`, 400)
	assert.Len(t, c.get("/webhooks")["webhooks"].([]any)[0].(object)["deliveries"], 1)

	mac := hmac.New(sha256.New, []byte("sixteen letters!"))
	mac.Write([]byte(push))
	c.header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)))
	verifies := func(site, body string) bool {
		r := c.request(target, body)
		r.SetPathValue("site", site)
		_, err := handlers{Webhooks: receiver}.webhookOperations()[0].Verify(r, []byte(body))
		return err == nil
	}
	assert.True(t, verifies("north", push))
	assert.False(t, verifies("north", push+" "))
	assert.False(t, verifies("south", push))
	require.NoError(t, os.Remove(hook.SecretFile))
	assert.False(t, verifies("north", push))
}
