package kvstore

import (
	"container/list"
	"errors"
	"os"
	"sync"
	"syscall"
	"time"
)

const shedWatches, shedTime = 4, time.Second

// openWatches yields the descriptors of watches to other requests when the process has no more.
type openWatches struct {
	mutex       sync.Mutex
	attempts    list.List // the oldest first
	pausedUntil time.Time
}

func (o *openWatches) add(a *attempt) (remove func()) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	element := o.attempts.PushBack(a)
	return func() {
		o.mutex.Lock()
		defer o.mutex.Unlock()
		o.attempts.Remove(element)
	}
}

// shed ends the oldest watches, which resume later.
func (o *openWatches) shed() {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.pausedUntil = time.Now().Add(shedTime)
	for range min(shedWatches, o.attempts.Len()) {
		o.attempts.Remove(o.attempts.Front()).(*attempt).cancel(nil)
	}
}

// reopen ends all watches, which resume at once.
func (o *openWatches) reopen() {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	for o.attempts.Len() > 0 {
		o.attempts.Remove(o.attempts.Front()).(*attempt).cancel(nil)
	}
}

// pause returns how long a watch must wait before it opens.
func (o *openWatches) pause() time.Duration {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	return time.Until(o.pausedUntil)
}

func lacksDescriptors(err error) bool {
	file, probed := os.Open(os.DevNull) // a failed name lookup does not give this cause
	if probed == nil {
		file.Close()
	}
	return errors.Is(errors.Join(err, probed), syscall.EMFILE)
}
