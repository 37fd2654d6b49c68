// The code of a reason decides, whatever its text says.
#include <gtest/gtest.h>

#include "tests/node/two_nodes.h"

namespace starling::tests::reason_test {
namespace {

using enum ReasonCode;
using std::chrono::milliseconds;

constexpr ReasonCode kUnknown{200};
const Reason kReasons[] = {{"configurations differ: shared.seed", mismatch},
                           {"not admitted yet: the address book", not_admitted},
                           {"the cluster has changed: the address book", has_grown},
                           {"start_limit = 5 s has passed", start_limit},
                           {"lost node 2 at step 7", lost_node},
                           {"quite other words", other}};

// Each code with each text: reworded messages, and foreign ones that begin like ours.
std::vector<Reason> all_reasons() {
  std::vector<Reason> all;
  for (const Reason& words : kReasons) {
    for (const Reason& meaning : kReasons) all.push_back({words.text, meaning.code});
    all.push_back({words.text, kUnknown});
  }
  return all;
}

std::span<const std::byte> bytes_of(const std::string& text) {
  return std::as_bytes(std::span(text));
}

StateBody state_with(const Reason& reason, const std::string& signature = "") {
  StateBody body;
  body.edges.push_back({{0, 1}, {3, Cause::failed, 7, reason}, false, signature});
  return body;
}

TEST(Reasons, ArriveWithTheirCode) {
  for (const Reason& reason : all_reasons()) {
    SCOPED_TRACE(encode(reason));
    EXPECT_EQ(decode_refusal(bytes_of(encode(reason))), reason);
    const DoneBody done{7, 4, "failed", reason.text, reason.code};
    EXPECT_EQ(decode_done(bytes_of(encode(done))).value().reason_code, reason.code);
    for (const char* signature : {"", "signed"}) {
      const auto state = decode_state(bytes_of(encode(state_with(reason, signature))));
      EXPECT_EQ(state.value().edges.at(0).state.reason, reason);
      EXPECT_EQ(state.value().edges.at(0).signature, signature);
    }
  }
}

TEST(Reasons, NeedAByteAsTheirCode) {
  const std::string deep = std::string(100'000, '[') + std::string(100'000, ']');
  for (const std::string code : {"256", "-1", "1.5", "null", "\"mismatch\"", deep.c_str()})
    EXPECT_FALSE(decode_refusal(bytes_of(R"({"code":2,"reason":"x","why":)" + code + "}")))
        << code.substr(0, 10);
}

TEST(Reasons, LeaveAnErrorOnlyIfItHasOne) {
  const Reason reason{"quite other words", lost_node};
  EXPECT_EQ(reason_of(WithReason<LostError>(reason)), reason);
  EXPECT_EQ(exit_code_of(WithReason<LostError>(reason)), ExitCode::lost);
  EXPECT_EQ(reason_of(LostError("lost node 2 at step 7")).code, other);
}

class AnyReason : public TwoNodes, public testing::WithParamInterface<Reason> {};

TEST_P(AnyReason, OfARefusalDecidesByItsCode) {
  const Reason& reason = GetParam();
  wires.all_stalled = true;
  while (wires.first_frame.empty()) {  // until node 0 has sent HELLO
    wires.time += milliseconds(10);
    networks[0]->poll(Instant(0));
  }
  FrameHeader header;
  header.type = FrameType::REFUSE;
  header.sender = 1;
  wires.ends[0].inbox.push_back(
      {wires.made, Wires::End::Event::kFrame, control_frame(header, encode(reason))});
  networks[0]->poll(Instant(0));
  const NetworkUpdate update = networks[0]->take_update();
  EXPECT_EQ(networks[0]->last_error(1), reason);
  EXPECT_EQ(update.refusal.has_value(), reason.code != not_admitted && reason.code != has_grown);
  EXPECT_EQ(update.has_met_later_book, reason.code == has_grown);
  EXPECT_EQ(state[0].edge(0).reason, reason.code == mismatch ? reason : Reason{});
}

TEST_P(AnyReason, OfALossBeforeTheStartDecidesByItsCode) {
  const Reason& reason = GetParam();
  meet();
  networks[0]->farewell.begin({5, exit_code(ExitCode::lost), "failed", reason.text, reason.code},
                              true);
  run(milliseconds(100));
  EXPECT_EQ(networks[1]->take_update().gave_up.has_value(), reason.code != start_limit);
  EXPECT_EQ(state[1].edge(0).cause, reason.code == lost_node ? Cause::lost : Cause::failed);
  EXPECT_EQ(state[1].edge(0).reason, reason);
}

INSTANTIATE_TEST_SUITE_P(Reasons, AnyReason, testing::ValuesIn(all_reasons()));

}  // namespace
}  // namespace starling::tests::reason_test
