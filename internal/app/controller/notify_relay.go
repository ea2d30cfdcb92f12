package controller

import (
	"context"

	"github.com/pxrun/pxrun/internal/app/board"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/runbooks"
)

// A notify block with the URL proxmox:// sends through a node. The board's store already knows which node answers.

// sender sends the messages about a cluster, whose store is shared. If shared is nil, a message that needs a node gets its
// own network, which is that of the lab if the request is for the lab. Messages about no cluster use the site's first cluster.
func (c *Controller) sender(doc *runbooks.Document, r Request, cluster string, shared *board.Store) notify.Sender {
	send := c.Send
	if send == nil {
		send = notify.Send
	}
	if cluster == outsideClusters && doc.Site != nil && len(doc.Site.Clusters) > 0 {
		cluster, shared = doc.Site.Clusters[0].Name, nil
	}
	if shared != nil {
		return notify.WithRelay(send, shared.Relay)
	}
	return notify.WithRelay(send, func(ctx context.Context, command transport.Command, check func(transport.Result) error) error {
		net, err := c.Connect(ctx, doc, r, c.View.Warn)
		if err != nil {
			return err
		}
		defer func() { _ = net.Close() }() // the command's result is known by then
		nodes := c.Board(doc, net, cluster)
		defer nodes.Close()
		return nodes.Relay(ctx, command, check)
	})
}
