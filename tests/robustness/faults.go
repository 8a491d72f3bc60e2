package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

type fault struct {
	name string
	// inject causes the fault and ends it. c[0] is the leader. c[2] is used to reach the majority.
	inject func(c cluster) error
}

const killAll = "kill-all"

var faults = []fault{
	{"cut-follower", func(c cluster) error { return c.cut(c[1]) }},
	{"cut-leader", func(c cluster) error { return c.cut(c[0]) }},
	{"kill-follower", func(c cluster) error { return c.restart(c[1]) }},
	{"kill-leader", func(c cluster) error { return c.restart(c[0]) }},
	{killAll, func(c cluster) error { return c.restart(c...) }},
	{"replace-follower", func(c cluster) error { return c.replace(c[1]) }},
	{"replace-leader", func(c cluster) error { return c.replace(c[0]) }},
}

func (c cluster) restart(victims ...*member) error {
	kill(victims...)
	time.Sleep(500 * time.Millisecond)
	c.start("new", victims...)
	return nil
}

// cut isolates a member until it has lost its leader, and the others have written without it.
func (c cluster) cut(victim *member) error {
	victim.isolated.Store(true)
	defer victim.isolated.Store(false)
	time.Sleep(2 * time.Second)
	return retry("confirm that "+victim.name+" is cut off", func(ctx context.Context) error {
		majority, err := c[2].admin.Status(ctx, c[2].clientAddress)
		if err != nil {
			return err
		}
		time.Sleep(500 * time.Millisecond) // enough for a connected member to catch up
		alone, err := victim.admin.Status(ctx, victim.clientAddress)
		if err == nil && (alone.Leader != 0 || alone.Header.Revision >= majority.Header.Revision) {
			return fmt.Errorf("its status is {%v}, and that of the others {%v}", alone, majority)
		}
		return err
	})
}

// replace removes a member, and adds an empty one with the same name and addresses.
func (c cluster) replace(victim *member) error {
	var status *clientv3.StatusResponse
	if err := retry("identify "+victim.name, func(ctx context.Context) (err error) {
		status, err = victim.admin.Status(ctx, victim.clientAddress)
		return err
	}); err != nil {
		return err
	}
	if err := retry("remove "+victim.name, func(ctx context.Context) error {
		_, err := c[2].admin.MemberRemove(ctx, status.Header.MemberId)
		return unlessDone(err, rpctypes.ErrMemberNotFound)
	}); err != nil {
		return err
	}
	kill(victim)
	if err := os.Rename(victim.dataDir, victim.dataDir+".removed"); err != nil {
		return err
	}
	if err := retry("add "+victim.name, func(ctx context.Context) error {
		_, err := c[2].admin.MemberAdd(ctx, []string{victim.relayURL})
		return unlessDone(err, rpctypes.ErrPeerURLExist)
	}); err != nil {
		return err
	}
	c.start("existing", victim)
	return nil
}

// unlessDone drops the error which says that an earlier attempt has taken effect.
func unlessDone(err, done error) error {
	if errors.Is(err, done) {
		return nil
	}
	return err
}
