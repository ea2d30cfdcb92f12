package scripts_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/stretchr/testify/require"
)

func stoppedServer() string {
	server := httptest.NewServer(http.NotFoundHandler())
	server.Close()
	return server.URL
}

func TestAGateRetriesOnlyAServerThatDoesNotAnswer(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/hangs":
			<-r.Context().Done()
		case "/half":
			w.Header().Set("Content-Length", "10")
		default:
			panic(http.ErrAbortHandler)
		}
	}))
	defer server.Close()
	untrusted := httptest.NewUnstartedServer(http.NotFoundHandler())
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()
	stopped := stoppedServer()
	for src, retries := range map[string]bool{
		fmt.Sprintf(`http.get(%q)`, stopped):                                true,
		fmt.Sprintf(`http.post(%q, "")`, server.URL):                        true,
		fmt.Sprintf(`http.get("%s/half")`, server.URL):                      true,
		fmt.Sprintf(`http.get("%s/hangs", {timeout = "20ms"})`, server.URL): true,
		fmt.Sprintf(`http.get(%q)`, untrusted.URL):                          false,
		`http.get("shop")`: false,
		fmt.Sprintf(`if not pcall(http.get, %q) then fail("no") end`, stopped): false,
		fmt.Sprintf(`pcall(http.get, %q) error("broken")`, stopped):            false,
	} {
		pve1 := target(t)
		pve1.Performs = true
		_, err := ask(t, pve1, src+` pass("up")`, "http = true\nwithin = \"2s\"")
		require.ErrorAs(t, err, new(*module.Refusal), src)
		require.Equal(t, retries, len(pve1.Records()) > 1, src)
	}
}

func TestASilenceThatCannotBeRemovedOnlyWarns(t *testing.T) {
	pve1 := target(t)
	args := testkit.Args(t, labkit.Only(t, scripts.All(), "lua"), fmt.Sprintf(`
		script = "pxrun:alertmanager_silence"
		http   = true
		args   = { url = %q }`, stoppedServer()))
	origin := undo.Origin{Kind: undo.Function, Function: "remove the silence in Alertmanager", Host: "pve1"}
	runner := args.(interface {
		PayUndo(context.Context, module.Target, undo.Origin) error
	})
	require.NoError(t, runner.PayUndo(t.Context(), pve1, origin))
	require.Len(t, pve1.Warnings(), 1)
	require.Contains(t, pve1.Warnings()[0], "no response")
}
