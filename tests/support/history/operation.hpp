// A client operation and its result: the element of a history.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace kvstore::history {

// One part of an operation.  All parts of an operation take effect at one instant, in three stages:
// every kExpect is evaluated, every kGet sees the state before the writes, and if all kExpect held
// the writes are done.
struct Step {
  enum class Kind : uint8_t {
    kExpect,  // the key's version is `version`; 0: it is absent
    kGet,     // with `exists`, `value` and `version` as answered
    kPut,     // writes `value`; `version` is the resulting version, or 0 if unknown
    kDelete,
  };
  Kind kind = Kind::kGet;
  std::string key;    // printable, like values; record a digest of other data
  std::string value;  // kPut; kGet when it exists
  // A number that grows with every put of a key, also across its deletion (mod_revision).
  uint64_t version = 0;  // kGet, kPut: 0 is "not known"
  bool exists = false;   // kGet
  bool operator==(const Step&) const = default;
};

enum class Outcome : uint8_t {
  kOk,       // succeeded; the steps hold the observed results
  kNotDone,  // answered with an error that rules out any effect, now and later
  kUnknown,  // no definite response: it may take effect at any later time, or never
};

struct Operation {
  uint64_t client = 0;   // does one operation at a time; one that got no response is not used again
  std::string node;      // the target node; for reports only
  uint64_t call_us = 0;  // on one clock for the whole history, just before it was sent
  uint64_t return_us = 0;  // just after the response; meaningless when there was none
  Outcome outcome = Outcome::kUnknown;
  bool held = true;  // kOk with kExpect steps: all of them held, so the writes were done
  // kOk: the store's revision after it, 0 if not reported.  Grows with every operation that puts.
  uint64_t revision = 0;
  std::vector<Step> steps;

  bool writes() const;
  bool conditional() const;
  bool operator==(const Operation&) const = default;
};

using History = std::vector<Operation>;

// Steps for the usual operations.
Step get(std::string key);  // the response is filled in by absent() or present()
Step absent(std::string key);
Step present(std::string key, std::string value, uint64_t version = 0);
Step put(std::string key, std::string value, uint64_t version = 0);
Step remove(std::string key);
Step expect(std::string key, uint64_t version);  // version 0: the key must not exist

// Formats the times, client, node, request and response as one line.
std::string describe(const Operation& operation);
// Formats one line per operation, ordered by call time.
std::string describe(const History& history);

}  // namespace kvstore::history
