package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
)

const (
	checkTimeout = 5 * time.Minute
	writesMin    = 30 // acknowledged before the fault, and again after it
)

var errNotLinearizable = errors.New("the history is not linearizable")

// check runs etcd's checks, and returns a summary.
func (h history) check(w workload) (string, error) {
	log, fromWatches, err := h.persistedRequests()
	if err != nil {
		return "", err
	}
	config := validate.Config{ExpectRevisionUnique: w.ExpectUniqueRevision()}
	result := validate.ValidateAndReturnVisualize(logger, config, h.reports, log, checkTimeout)
	linear := result.Linearization
	if linear.Status == validate.Failure {
		return "", errors.Join(errNotLinearizable,
			porcupine.VisualizePath(linear.Model, linear.Info, filepath.Join(*folder, "history.html")))
	}
	if err := result.Error(); err != nil {
		return "", err
	}
	for _, part := range []validate.Result{linear.Result, result.Watch, result.Serializable} {
		if part.Status != validate.Success {
			return "", errors.New("a check was skipped")
		}
	}
	summary, err := h.checkAmount()
	return fmt.Sprintf("%s, %d writes inferred from watches", summary, fromWatches), err
}

// checkAmount fails if too little traffic succeeded for the checks to mean anything.
func (h history) checkAmount() (string, error) {
	var successes, writesBefore, writesAfter, events int
	membersAfter := map[model.MemberID]bool{}
	for _, operation := range h.operations() {
		request, response := unpack(operation)
		if response.Error != "" {
			continue
		}
		successes++
		wrote := hasWritten(request, response)
		if wrote && operation.Return < int64(h.faultBegin) {
			writesBefore++
		} else if wrote && operation.Call > int64(h.faultEnd) {
			writesAfter++
			membersAfter[response.MemberID] = true
		}
	}
	for _, client := range h.reports {
		events += client.WatchEventCount()
	}
	if min(writesBefore, writesAfter) < writesMin || len(membersAfter) < 3 || events < writesAfter {
		return "", fmt.Errorf("too little traffic: %d writes before the fault, %d on %d members "+
			"after it, %d events", writesBefore, writesAfter, len(membersAfter), events)
	}
	return fmt.Sprintf("%d operations, %d events", successes, events), nil
}
