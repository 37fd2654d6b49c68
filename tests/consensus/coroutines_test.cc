#include <gtest/gtest.h>

#include <deque>

#include "consensus/execution/derive_parameters.h"
#include "consensus/monitoring/gradient_bound.h"
#include "tests/consensus/scenario.h"

namespace starling::tests::coroutines_test {
namespace {

// An executor for one node that finishes one operation at a time, when the test asks for it.
class ManualExecutor final : public Executor<double> {
 public:
  void start_mix(MixOperation<double>& operation) override { mixes.push_back(&operation); }
  void filled(MixOperation<double>&, std::size_t) override {}
  void start_gradient(GradientOperation<double>& operation) override {
    if (at_once) return finish(operation);
    gradients.push_back(&operation);
  }
  void finish(GradientOperation<double>& operation) {
    operation.result = operation.at;  // of |x|^2 / 2
    if (error) operation.error = std::make_exception_ptr(std::runtime_error(error));
    context->finish(operation);
  }
  // Resumes a coroutine, finishes one operation, or starts the next step.
  bool step() {
    if (!context->ready().empty()) {
      const auto next = context->ready().front();
      context->ready().pop_front();
      next.resume();
    } else if (!gradients.empty()) {
      finish(*std::exchange(gradients.front(), gradients.back()));
      gradients.pop_front();
    } else if (!mixes.empty()) {
      MixOperation<double>& operation = *mixes.front();
      mixes.pop_front();
      operation.result.swap(operation.y[0]);
      context->finish(operation);
      context->release(operation);
    } else if (context->parked()) {
      context->unpark(true);
    } else {
      return false;
    }
    return true;
  }

  Context<double>* context = nullptr;
  bool at_once = false;
  const char* error = nullptr;
  std::deque<MixOperation<double>*> mixes;
  std::deque<GradientOperation<double>*> gradients;
};

// One node with its executor.
struct Alone {
  explicit Alone(std::uint64_t dimension = 3, Pool* shared = nullptr)
      : context(parameters(), dimension, 2, shared ? *shared : pool, executor) {
    executor.context = &context;
    context.state("x").setConstant(1);
  }
  static const RunParameters& parameters() {
    static const RunParameters one = [] {
      const Settings settings = settings_of("exact_diffusion", 0.1);
      const MixingMatrix matrix = make_mixing_matrix("metropolis", graph_of("path", 1));
      const std::vector<NodeRecord> records{propose(settings, matrix, {1, 0.1, 1, 0.1})};
      return agree(settings, matrix, records);
    }();
    return one;
  }
  Pool pool;
  ManualExecutor executor;
  Context<double> context;
};

class EveryAlgorithmCoroutine : public ::testing::TestWithParam<AlgorithmEntry> {};
INSTANTIATE_TEST_SUITE_P(Registry, EveryAlgorithmCoroutine,
                         ::testing::ValuesIn(gossip_algorithms()),
                         [](const auto& entry) { return std::string(entry.param.name); });

// Destroys a program after this number of events, twice with the same pool. The second time needs
// new memory only if the first has kept a buffer. AddressSanitizer detects a use after the end.
template <class Make>
std::size_t bytes_lost(Pool& pool, int events, Make make) {
  std::size_t before = 0;
  for (int pass = 0; pass < 2; ++pass) {
    before = pool.allocated_bytes();
    Alone alone(3, &pool);
    Program program = make(alone.context);
    program.handle().resume();
    for (int e = 0; e < events; ++e) alone.executor.step();
    program.rethrow();
    EXPECT_FALSE(program.done());
  }
  return pool.allocated_bytes() - before;
}

TEST_P(EveryAlgorithmCoroutine, MayBeDestroyedWhereverItIsSuspended) {
  const auto make = [](Context<double>& context) { return GetParam().make(context); };
  for (int events = 0; events < 40; ++events) {
    Pool pool;
    EXPECT_EQ(bytes_lost(pool, events, make), 0u) << events;
  }
}

Program monitor_forever(Context<double>& self) {
  auto& x = self.state("x");
  while (co_await self.next_step()) {
    const auto report = co_await certify_gradient_bound(self);
    x *= report.change;
  }
}

TEST(Monitor, MayBeDestroyedWhereverItIsSuspended) {
  for (int events = 0; events < 40; ++events) {
    Pool pool;
    EXPECT_EQ(bytes_lost(pool, events, monitor_forever), 0u) << events;
  }
}

TEST(BytesLost, CountsABufferThatOutlivesItsProgram) {
  Pool pool;
  std::vector<Buffer> kept;
  const auto make = [&](Context<double>& context) {
    kept.push_back(pool.take(3 * sizeof(double)));
    return monitor_forever(context);
  };
  EXPECT_EQ(bytes_lost(pool, 10, make), 3 * sizeof(double));
}

Task<double> first_value(Context<double>& self, Vector<double>& x) {
  auto& g = self.state("g");
  g = co_await self.gradient(x);
  co_return g[0];
}
Task<double> nested(Context<double>& self, Vector<double>& x) {
  auto& g = self.state("g");
  const double value = co_await first_value(self, x);
  co_return value + g[0];
}
double sum_of_helpers = 0;
Program helpers_forever(Context<double>& self) {
  auto& x = self.state("x");
  for (;;) sum_of_helpers += co_await nested(self, x);
}
Program a_million_helpers(Context<double>& self) {
  auto& x = self.state("x");
  for (int k = 0; k < 1'000'000; ++k) sum_of_helpers += co_await nested(self, x);
  x.setConstant(sum_of_helpers);
}

TEST(Task, AMillionHelpersThatDoNotSuspendNeedNoStack) {
  Alone alone(1);
  alone.executor.at_once = true;
  sum_of_helpers = 0;
  const Program program = a_million_helpers(alone.context);
  program.handle().resume();
  EXPECT_TRUE(program.done());
  EXPECT_EQ(sum_of_helpers, 2e6);
}

TEST(Task, HelpersThatWaitResumeTheirParentsInOrder) {
  Alone alone(1);
  sum_of_helpers = 0;
  const Program program = helpers_forever(alone.context);
  program.handle().resume();
  for (int e = 0; e < 200'000; ++e) alone.executor.step();
  EXPECT_EQ(sum_of_helpers, 2e5);
}

Program awaits_a_failing_helper(Context<double>& self) {
  auto& x = self.state("x");
  try {
    sum_of_helpers = co_await nested(self, x);
  } catch (const std::runtime_error& error) {
    sum_of_helpers = std::string(error.what()) == "broken" ? -1 : -2;
  }
}
TEST(Task, ErrorsPassThroughHelpersAndCanBeCaught) {
  for (const bool at_once : {true, false}) {
    Alone alone;
    alone.executor.error = "broken";
    alone.executor.at_once = at_once;
    sum_of_helpers = 0;
    const Program program = awaits_a_failing_helper(alone.context);
    program.handle().resume();
    while (!program.done() && alone.executor.step()) {
    }
    EXPECT_EQ(sum_of_helpers, -1);
  }
}

Program abandons_a_gradient(Context<double>& self) {
  auto& x = self.state("x");
  { const auto abandoned = self.gradient(x); }
  while (co_await self.next_step()) x = co_await self.mix(x);
}
TEST(Operation, AnErrorThatTheProgramDoesNotAwaitIsThrownInNextStep) {
  for (const bool at_once : {true, false}) {
    Alone alone;
    alone.executor.error = "broken";
    alone.executor.at_once = at_once;
    const Program program = abandons_a_gradient(alone.context);
    program.handle().resume();
    while (!program.done() && alone.executor.step()) {
    }
    EXPECT_THROW(program.rethrow(), std::runtime_error);
  }
}

Program overwrites_x(Context<double>& self) {
  auto& x = self.state("x");
  auto gradient = self.gradient(x);
  auto mixing = self.mix(2 * x);
  x.setConstant(-7);
  x = (co_await mixing) + (co_await gradient);
}
TEST(Operation, OwnsItsInput) {
  Alone alone;
  const Program program = overwrites_x(alone.context);
  program.handle().resume();
  while (!program.done() && alone.executor.step()) {
  }
  EXPECT_EQ(alone.context.state("x"), Eigen::VectorXd::Constant(3, 3));
}

// --- algorithms with which lockstep cannot continue

Program mixes_on_even_inputs_only(Context<double>& self) {
  auto& x = self.state("x");
  x = co_await self.gradient(x);  // -v_i
  while (co_await self.next_step())
    if (x[0] == 0) x = co_await self.mix(x);
}
Program leaves_early_on_odd_inputs(Context<double>& self) {
  auto& x = self.state("x");
  x = co_await self.gradient(x);
  const bool odd = x[0] != 0;
  while (co_await self.next_step()) {
    x = co_await self.mix(x);
    if (odd) co_return;
  }
}
Program mixes_vectors_of_two_lengths(Context<double>& self) {
  auto& x = self.state("x");
  x = co_await self.gradient(x);
  while (co_await self.next_step()) x = co_await self.mix(x.head(x[0] == 0 ? 2 : 1));
}

std::string complaint_of(Program (*program)(Context<double>&)) {
  Rows inputs = Rows::Zero(4, 2);
  inputs(1, 0) = inputs(2, 0) = 9;
  Scenario<double> scenario(settings_of("average", 0, "none", 1), graph_of("ring", 4),
                            R"({"kind":"vectors"})", {}, &inputs);
  AlgorithmEntry own = *find_algorithm("average");
  own.make_double = program;
  const auto executor = scenario.start(&own);
  try {
    executor->run();
  } catch (const std::exception& error) {
    return error.what();
  }
  return "";
}

TEST(LockstepCoroutines, ThatCannotContinueNamesNodesThatHaveEnded) {
  const std::string text = complaint_of(mixes_on_even_inputs_only);
  EXPECT_NE(text.find("mix 0"), std::string::npos) << text;
  EXPECT_NE(text.find("node 1 has ended"), std::string::npos) << text;
  EXPECT_NE(text.find("node 2 has ended"), std::string::npos) << text;
  EXPECT_EQ(text.find("node 0"), std::string::npos) << text;
}

TEST(LockstepCoroutines, ThatCannotContinueNamesAlgorithmsThatHaveReturned) {
  const std::string text = complaint_of(leaves_early_on_odd_inputs);
  EXPECT_NE(text.find("mix 1"), std::string::npos) << text;
  EXPECT_NE(text.find("node 1 has returned from its algorithm"), std::string::npos) << text;
  EXPECT_NE(text.find("node 2 has returned from its algorithm"), std::string::npos) << text;
}

TEST(LockstepCoroutines, RefusesMixesOfDifferentLengths) {
  EXPECT_NE(complaint_of(mixes_vectors_of_two_lengths).find("different mixes"), std::string::npos);
}

}  // namespace
}  // namespace starling::tests::coroutines_test
