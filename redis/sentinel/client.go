package sentinel

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/doozer-store/doozer/redis/replica"
)

// Client sends commands to the master of a group, which it finds through the Sentinel ports. It is
// for 'doozer redis demo' and for tests. Only one goroutine may use it.
type Client struct {
	Group string
	// Ports are the addresses of the Sentinel ports, in the order in which they are asked.
	Ports []string
	// Password is the default user's password for the ports and for Redis. It may be empty.
	Password string

	master *replica.Conn // nil if the master has to be looked up
}

// Do runs a command, like replica.Conn.Do. It never repeats the command. After an error, the next
// call looks up the master again.
func (c *Client) Do(ctx context.Context, args ...string) (string, error) {
	if c.master == nil {
		addr, err := c.lookUp(ctx)
		if err != nil {
			return "", err
		}
		if c.master, err = c.open(ctx, addr); err != nil {
			return "", err
		}
	}
	reply, err := c.master.Do(ctx, args...)
	if err != nil {
		c.Close()
	}
	return reply, err
}

// Close closes the connection to the master.
func (c *Client) Close() {
	if c.master != nil {
		c.master.Close()
		c.master = nil
	}
}

// lookUp returns the address from the first port that names a master.
func (c *Client) lookUp(ctx context.Context) (addr string, err error) {
	err = errors.New("there is no Sentinel port")
	for _, port := range c.Ports {
		if addr, err = c.ask(ctx, port); err == nil {
			return addr, nil
		}
	}
	return "", fmt.Errorf("find the master of %s: %w", c.Group, err)
}

func (c *Client) ask(ctx context.Context, port string) (addr string, err error) {
	conn, err := c.open(ctx, port)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	reply, err := conn.Do(ctx, "SENTINEL", "get-master-addr-by-name", c.Group)
	if err != nil {
		return "", err
	}
	host, number, ok := strings.Cut(reply, "\n")
	if !ok {
		return "", fmt.Errorf("%s knows none", port)
	}
	return net.JoinHostPort(host, number), nil
}

func (c *Client) open(ctx context.Context, addr string) (*replica.Conn, error) {
	return replica.Open(ctx, replica.Target{Addr: addr, User: "default", Password: c.Password})
}
