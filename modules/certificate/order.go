package certificate

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// orderWait is what an order gets beside the validation delays of its plugins.
const orderWait = 10 * time.Minute

func orderID(node string) string { return "acme_order/" + node }

// outdatedFile has the fingerprint of a node's certificate from the moment at which the node is given another CA until
// an order has succeeded. Nothing else would tell the next run that the certificate is from the former CA.
func outdatedFile(node string) string { return "/etc/pve/nodes/" + node + "/pxrun-acme-outdated" }

const otherCA = "its certificate was not ordered from this CA"

// whyOrder tells why a node needs a new certificate; "" if it does not. Expiry is no reason: the node renews.
func (f files) whyOrder(want acmeConfig, issuer string) string {
	switch {
	case f.custom == nil:
		return "the node has no custom certificate"
	case !slices.Equal(f.custom.names(), want.names()):
		return "the node currently has " + f.custom.String()
	case !strings.Contains(f.custom[0].Issuer.String(), issuer):
		return fmt.Sprintf("its certificate is issued by %q", f.custom[0].Issuer)
	case f.outdated == f.custom.fingerprint() || issued(f.custom[0], f.custom[0]):
		return otherCA
	}
	return ""
}

// domainsChange configures a node's account and domains.
func (n *node) domainsChange(want acmeConfig, newCA bool) module.Change {
	c := module.Change{
		ID: domainsID(n.name), Host: n.name, Action: module.Update, Predicted: n.forecast, Setting: true,
		Summary: fmt.Sprintf("set the ACME domains of %s to %s", n.name, strings.Join(want.names(), ", ")),
		Before:  n.acme.shown(), After: want.shown(), Intent: want,
	}
	if len(want.domains) == 0 {
		c.Summary = fmt.Sprintf("remove the ACME domains of %s; its certificate stays, and is no longer renewed", n.name)
	}
	c.Apply = func(ctx context.Context, t module.Target) error {
		now, err := n.readAgain(ctx, t)
		if err != nil {
			return err
		}
		if !now.acme.equal(n.acme) {
			return n.changedMeanwhile("the ACME domains")
		}
		if newCA && now.custom != nil {
			err = n.write(ctx, t, now.custom.fingerprint()+"\n", "tee", outdatedFile(n.name))
		} else if len(want.domains) == 0 && now.outdated != "" {
			err = n.write(ctx, t, "", "rm", "-f", outdatedFile(n.name))
		}
		if err != nil {
			return err
		}
		call := api.Call{Method: http.MethodPut, Path: api.Join("/nodes", n.name, "config"), Params: want.params()}
		return members.Call(ctx, t, n.name, call, nil)
	}
	return c
}

func (n *node) write(ctx context.Context, t module.Target, stdin string, argv ...string) error {
	c := transport.Command{Argv: argv, Stdin: []byte(stdin), Mutates: true}
	_, err := members.Run(ctx, t, n.name, "record whether a certificate must be ordered", c)
	return err
}

// orderChange orders a certificate, for which the node gets some time.
func (n *node) orderChange(a acmeArgs, want acmeConfig, why string, limit time.Duration) module.Change {
	names := strings.Join(want.names(), ", ")
	c := module.Change{
		ID: orderID(n.name), Host: n.name, Action: module.Create, Predicted: n.forecast, Setting: true,
		Summary: fmt.Sprintf("order a certificate for %s on %s, and restart pveproxy: %s", names, n.name, why),
		After:   map[string]any{"names": names, "account": want.account},
		Apply:   func(ctx context.Context, t module.Target) error { return n.order(ctx, t, a, want, limit) },
	}
	if n.custom != nil {
		c.Summary += " (replaces " + n.custom.fingerprint() + ")"
	}
	return c
}

func (n *node) order(ctx context.Context, t module.Target, a acmeArgs, want acmeConfig, limit time.Duration) error {
	if err := n.awaitOrders(ctx, t, limit); err != nil {
		return err
	}
	now, err := n.readAgain(ctx, t)
	if err != nil {
		return err
	}
	if now.custom.equal(n.custom) || now.whyOrder(want, a.Issuer) != "" {
		if !now.custom.equal(n.custom) || !now.acme.equal(want) {
			return n.changedMeanwhile("the certificate or the ACME domains")
		}
		call := api.Call{
			Method: http.MethodPost, Path: api.Join("/nodes", n.name, "certificates", "acme", "certificate"),
			Params: url.Values{"force": {"1"}}, Timeout: limit,
		}
		if err := members.Call(ctx, t, n.name, call, nil); err != nil {
			return err
		}
		if now, err = n.readAgain(ctx, t); err != nil {
			return err
		}
	}
	if err := n.await(ctx, t, now.custom, a.Allow); err != nil {
		return err
	}
	if why := now.whyOrder(want, a.Issuer); why != "" {
		return fmt.Errorf("%s: the order has finished, but %s: correct the task, or each run will order another certificate", n.name, why)
	}
	if now.outdated == "" {
		return nil
	}
	return n.write(ctx, t, "", "rm", "-f", outdatedFile(n.name))
}

// awaitOrders waits for orders that are under way, such as that of an interrupted run: CAs limit their number.
func (n *node) awaitOrders(ctx context.Context, t module.Target, limit time.Duration) error {
	call := api.Get(api.Join("/nodes", n.name, "tasks"), url.Values{"source": {"active"}})
	return t.WaitFor(ctx, module.Condition{
		Name: "no ACME order runs on " + n.name, Timeout: limit,
		Check: func(ctx context.Context) error {
			var tasks []struct{ UPID, Type, Status string }
			if err := members.Query(ctx, t, n.name, call, &tasks); err != nil {
				return err
			}
			for _, task := range tasks {
				if (task.Type == "acmenewcert" || task.Type == "acmerenew") && (task.Status == "" || task.Status == "RUNNING") {
					return errors.New(task.UPID + " is running")
				}
			}
			return nil
		},
	})
}
