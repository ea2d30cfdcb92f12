package api

import (
	"io"
	"net/http"
	"reflect"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/webhook"
)

// maxPayload allows for a push of many commits, each with its list of files.
const maxPayload = 4 << 20

type webhookList struct {
	Webhooks []webhook.Status `json:"webhooks"`
}

func (h handlers) webhookOperations() []operation {
	receive := post("/sites/{site}/webhook", "receivePush", "webhook.receive", "Report a push to the site's repository. The request needs a signature, not a token.").
		needs(access.Public).async()
	receive.body, receive.response = reflect.TypeFor[webhook.Push](), reflect.TypeFor[webhook.Receipt]()
	receive.Handler, receive.MaxBody, receive.headers = fallible(h.receivePush), maxPayload, map[string]string{}
	for _, name := range webhook.SignatureHeaders {
		receive.headers[name] = "The HMAC-SHA256 of the body in hex, with an optional sha256= prefix. One of these headers is required."
	}
	receive.headers[webhook.TokenHeader] = "The webhook's secret in plain text. GitLab sends this header instead of a signature."
	receive.Verify = func(r *http.Request, body []byte) (access.Person, error) {
		return h.Webhooks.Verify(r.PathValue("site"), r.Header, body)
	}
	return []operation{
		receive,
		typed(get("/webhooks", "listWebhooks", "The webhooks, with the outcomes of their latest deliveries."),
			func(*http.Request, none) (webhookList, error) { return webhookList{h.Webhooks.List()}, nil }),
	}
}

func (h handlers) receivePush(w http.ResponseWriter, r *http.Request) error {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return invalid("read the body: %v", err)
	}
	push, err := webhook.ParsePush(body)
	if err != nil {
		return invalid("%v", err)
	}
	receipt, err := h.Webhooks.Receive(r.PathValue("site"), push)
	if err != nil {
		return err
	}
	access.Note(r.Context(), "commit", push.Commit)
	access.Note(r.Context(), "result", receipt.Result)
	return writeJSON(w, http.StatusAccepted, receipt)
}
