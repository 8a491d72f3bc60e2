#include "kv/mirror/steps.hpp"

namespace kvstore::kv {
namespace {

// Format 1 has no number, and begins with the index of the step.
constexpr char kStepFormat2 = 0x40 + 2, kStepFormat3 = 0x40 + 3;

void visit_added_fields_of_step(auto& step, const auto& visit) {
  std::visit([&](auto& one) { visit_added_fields(one, visit); }, step);
}

}  // namespace

bool needs_inputs(const MirrorStep& step, uint32_t feature_level) {
  bool needs = false;
  visit_added_fields_of_step(step, [&](Bytes, const auto& member) {
    needs = needs || feature_level >= kLineageLevel || is_field_set(member);
  });
  return needs;
}

std::string encode_mirror_step(const MirrorStep& step, const StepInputs& inputs) {
  const bool has_inputs = !inputs.cluster_id.empty();
  const bool has_cluster =
      std::visit([](const auto& one) { return has_cluster_fields(one); }, step);
  std::string out(has_cluster ? 1 : 0, kStepFormat3);
  if (has_inputs) out += kStepFormat2;
  Encoder e(&out);
  put_alternative(&e, step);
  if (has_inputs) {
    visit_added_fields_of_step(step, [&e](Bytes, const auto& member) { put_fields(&e, member); });
    put_fields(&e, inputs);
  }
  if (has_cluster) std::visit([&e](const auto& one) { put_cluster_fields(&e, one); }, step);
  return out;
}

Result<MirrorStep> decode_mirror_step(Bytes bytes, StepInputs* inputs) {
  const bool has_cluster = bytes.starts_with(kStepFormat3);
  bytes.remove_prefix(has_cluster ? 1 : 0);
  const bool has_inputs = bytes.starts_with(kStepFormat2);
  Decoder d(bytes.substr(has_inputs ? 1 : 0));
  MirrorStep step;
  take_alternative(&d, &step);
  StepInputs taken;
  if (has_inputs) {
    visit_added_fields_of_step(step, [&d](Bytes, auto& member) { take_fields(&d, &member); });
    take_fields(&d, &taken);
    if (taken.cluster_id.empty() || !needs_inputs(step, kLineageLevel)) d.fail();
  }
  if (has_cluster) std::visit([&d](auto& one) { take_cluster_fields(&d, &one); }, step);
  if (!d.done()) return invalid("the step of the mirror is malformed");
  if (inputs != nullptr) *inputs = std::move(taken);
  return step;
}

uint32_t level_of_mirror_step(Bytes encoded) {
  return encoded.starts_with(kStepFormat3) ? kWholeStandbyLevel : kFeatureLevelFloor;
}

}  // namespace kvstore::kv
