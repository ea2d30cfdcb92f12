package certificate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

const (
	accountDir       = "/etc/pve/priv/acme"
	defaultDirectory = "https://acme-v02.api.letsencrypt.org/directory"
)

// account is an account's file without its key, which is also what the API shows.
type account struct {
	Account struct {
		Contact []string `json:"contact,omitempty"`
		Status  string   `json:"status"`
	} `json:"account"`
	Directory string `json:"directory"`
	Location  string `json:"location"`
	TOS       string `json:"tos,omitempty"`
}

func readAccount(v *vfs.View, name string) (a account, err error) {
	data := read(v, accountDir+"/"+name)
	if data == nil {
		return a, pvetool.Invalid("name", "ACME account config file '"+name+"' does not exist.")
	}
	return a, json.Unmarshal(data, &a)
}

func (n node) addAccounts() {
	const path = "/cluster/acme/account"
	for _, route := range []pvetool.Route{
		{Verb: "get", Path: path, Do: listAccounts},
		{Verb: "get", Path: path + "/{name}", Do: func(_ context.Context, r pvetool.Request) (any, error) {
			return readAccount(r.Proc.View(), r.Path["name"])
		}},
		{Verb: "create", Path: path, Required: []string{"contact"}, Do: n.register, Options: options{
			"name": {Check: pvetool.ConfigID}, "contact": {}, "tos_url": {}, "directory": {}, "eab-kid": {}, "eab-hmac-key": {},
		}},
		{Verb: "set", Path: path + "/{name}", Options: options{"contact": {}}, Do: n.updateAccount},
		{Verb: "delete", Path: path + "/{name}", Do: n.deactivate},
		{Verb: "get", Path: "/cluster/acme/meta", Options: options{"directory": {}}, Do: meta},
		{Verb: "get", Path: "/cluster/acme/challenge-schema", Do: listProviders},
	} {
		n.API().Handle(route)
	}
}

func listAccounts(_ context.Context, r pvetool.Request) (any, error) {
	entries, _ := r.Proc.View().ReadDir(accountDir) // the first account makes it
	list := []pvetool.Object{}
	for _, entry := range entries {
		if pvetool.ConfigID(entry.Name) == "" {
			list = append(list, pvetool.Object{"name": entry.Name})
		}
	}
	return list, nil
}

func meta(_ context.Context, r pvetool.Request) (any, error) {
	ca, err := authorityAt(cmp.Or(r.Options.Values["directory"], defaultDirectory))
	if ca.terms == "" {
		return nil, err
	}
	return pvetool.Object{"termsOfService": ca.terms, "externalAccountRequired": ca.needsBinding}, nil
}

// task runs work as a task. The call succeeds whatever becomes of it.
func (n node) task(ctx context.Context, r pvetool.Request, kind string, work func(context.Context, io.Writer) error) (any, error) {
	upid, code := n.Tasks().Run(ctx, r.Proc, &pvetool.Task{Kind: kind}, work)
	if code == pvetool.ExitKilled {
		return nil, pvetool.ErrKilled
	}
	return upid, nil
}

func (n node) accountTask(ctx context.Context, r pvetool.Request, kind, name string, code func(*vfs.View) error) (any, error) {
	return n.task(ctx, r, kind, func(ctx context.Context, out io.Writer) error {
		return n.Locked(ctx, r.Proc.View(), out, "acme-"+name, func() error { return code(r.Proc.View()) })
	})
}

func (n node) register(ctx context.Context, r pvetool.Request) (any, error) {
	given := r.Options.Values
	name := cmp.Or(given["name"], "default")
	if read(r.Proc.View(), accountDir+"/"+name) != nil {
		return nil, pvetool.Invalid("name", "ACME account config file '"+name+"' already exists.")
	}
	a := account{Directory: cmp.Or(given["directory"], defaultDirectory), TOS: given["tos_url"]}
	a.Location, a.Account.Status = a.Directory+"/account/"+name, "valid"
	return n.accountTask(ctx, r, "acmeregister", name, func(v *vfs.View) error {
		ca, err := authorityAt(a.Directory)
		switch {
		case ca.terms != "" && a.TOS == "":
			err = errors.New("must agree to terms of service")
		case ca.needsBinding && (given["eab-kid"] == "" || given["eab-hmac-key"] == ""):
			err = errors.New("urn:ietf:params:acme:error:externalAccountRequired")
		}
		if err != nil {
			return fmt.Errorf("Registration failed: %w", err) // Proxmox's words
		}
		return a.save(v, name, given["contact"])
	})
}

func (a account) save(v *vfs.View, name, contact string) error {
	ca, err := authorityAt(a.Directory)
	if contact != "" && !ca.dropsContact {
		a.Account.Contact = strings.Split("mailto:"+strings.ReplaceAll(contact, ",", ",mailto:"), ",")
	}
	data, _ := json.Marshal(a) // plain strings
	if err := cmp.Or(err, v.MkdirAll(accountDir, 0o700)); err != nil {
		return err
	}
	return cluster.ReplaceFile(v, accountDir+"/"+name, data)
}

func (n node) updateAccount(ctx context.Context, r pvetool.Request) (any, error) {
	name := r.Path["name"]
	a, err := readAccount(r.Proc.View(), name)
	if err != nil {
		return nil, err
	}
	return n.accountTask(ctx, r, "acmeupdate", name, func(v *vfs.View) error { return a.save(v, name, r.Options.Values["contact"]) })
}

// deactivate does not look whether a node uses the account.
func (n node) deactivate(ctx context.Context, r pvetool.Request) (any, error) {
	name := r.Path["name"]
	if _, err := readAccount(r.Proc.View(), name); err != nil {
		return nil, err
	}
	return n.accountTask(ctx, r, "acmedeactivate", name, func(v *vfs.View) error {
		return v.Rename(accountDir+"/"+name, accountDir+"/_deactivated_"+name+"_0")
	})
}
