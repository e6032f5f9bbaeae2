package raftlog

import "testing"

func TestResponseToAnEarlierRequestAnswersNoQuestion(t *testing.T) {
	var a acks
	sentBefore := a.questions.Load()
	question := a.questions.Add(1)
	if a.noteAnswer("peer", 7, sentBefore); a.hasAnswered("peer", 7, question) {
		t.Error("a response that may have waited in a socket counts")
	}
	if a.noteAnswer("peer", 7, a.questions.Load()); !a.hasAnswered("peer", 7, question) || a.hasAnswered("peer", 6, question) {
		t.Error("a later response must count, but only for its own term")
	}
}
