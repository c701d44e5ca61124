"""A small language for loops over vectors.

Running a Python function that uses it writes LLVM's intermediate representation.

Python's own `for` and `if` are therefore unrolled or decided while the code is written;
`Code.range` and `Code.when` are those of the machine.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, replace
from itertools import count, islice

from llvmlite import ir

INTEGER, INT32, FLOAT, POINTER, VOID = (
    ir.IntType(64),
    ir.IntType(32),
    ir.FloatType(),
    ir.PointerType(),
    ir.VoidType(),
)

COUNTERS = 3
"""One to number the threads, and one for each loop over jobs."""

BARRIER = "GOMP_barrier"
"""OpenMP's function in which threads wait for each other."""

FLUSH = 0x8040
"""The bits of x86's register MXCSR that turn denormal results and operands into zeros."""

ERF = (1.0, 0.0705230784, 0.0422820123, 0.0092705272, 0.0001520143, 0.0002765672, 0.0000430638)
"""Coefficients of a polynomial p with erf(x) = 1 - p(x)^-16, to within 3e-7 for x >= 0.

Source: Abramowitz and Stegun, 7.1.28.
"""


def _operator(
    of_integers: str, of_floats: str = "", *options: str
) -> Callable[[Value, Value | float], Value]:
    def apply(left: Value, right: Value | float) -> Value:
        instruction = getattr(left.code.builder, of_floats if left.is_float else of_integers)
        return Value(left.code, instruction(*options, left.raw, left.like(right).raw))

    return apply


@dataclass(frozen=True)
class Value:
    """An integer, a float32 or a truth value, or a vector of them.

    The right operand of an operator is broadcast to the left one.
    """

    code: Code
    raw: ir.Value

    __add__ = __radd__ = _operator("add", "fadd")
    __sub__ = _operator("sub", "fsub")
    __mul__ = __rmul__ = _operator("mul", "fmul")
    __truediv__ = _operator("", "fdiv")
    __floordiv__ = _operator("udiv")
    __mod__ = _operator("urem")
    __and__ = _operator("and_")
    __lt__ = _operator("icmp_signed", "fcmp_ordered", "<")
    __gt__ = _operator("icmp_signed", "fcmp_ordered", ">")
    equals = _operator("icmp_signed", "fcmp_ordered", "==")
    in_range = _operator("icmp_unsigned", "", "<")

    @property
    def is_float(self) -> bool:
        return bool(getattr(self.raw.type, "element", self.raw.type) == FLOAT)

    def like(self, other: Value | float) -> Value:
        """A number as a value of this type, or a scalar in every lane of such a vector."""
        kind, builder = self.raw.type, self.code.builder
        if not isinstance(other, Value):
            return Value(self.code, kind(other))
        if other.raw.type == kind:
            return other
        first = builder.insert_element(kind(None), builder.trunc(other.raw, kind.element), INT32(0))
        return Value(
            self.code, builder.shuffle_vector(first, first, ir.VectorType(INT32, kind.count)(None))
        )

    def unless(self, condition: Value, other: Value | float) -> Value:
        """This value, but `other` where the condition holds."""
        return Value(
            self.code, self.code.builder.select(condition.raw, self.like(other).raw, self.raw)
        )

    def at_least(self, bound: Value | float) -> Value:
        """The maximum; NaN stays NaN."""
        return self.unless(self < bound, bound)

    def at_most(self, bound: Value | float) -> Value:
        """The minimum; NaN stays NaN."""
        return self.unless(self > bound, bound)

    def add_product(self, one: Value, other: Value | float) -> Value:
        """`self + one * other`, rounded once."""
        return self.code.intrinsic(
            "fma", self.raw.type, self.like(one).raw, self.like(other).raw, self.raw
        )

    def floor(self) -> Value:
        return self.code.intrinsic("floor", self.raw.type, self.raw)

    def sqrt(self) -> Value:
        return self.code.intrinsic("sqrt", self.raw.type, self.raw)

    def gelu(self) -> Value:
        """`F.gelu`, to within 2e-6 besides the rounding of the result."""
        # Beyond the bound the tail is below 1e-12, and the power would overflow.
        distance = self.code.intrinsic("fabs", self.raw.type, self.raw).at_most(8.0)
        *lower, highest = (factor * 0.5 ** (degree / 2) for degree, factor in enumerate(ERF))
        power = self.like(highest)
        for factor in reversed(lower):
            power = self.like(factor).add_product(power, distance)
        for _ in range(4):
            power *= power
        return self.at_least(0.0).add_product(distance / power, -0.5)

    def exp(self) -> Value:
        """e to the power of a vector of numbers up to 0, to within 2e-7."""
        exponent = (self * math.log2(math.e)).at_least(-127.0)
        whole = (exponent + 0.5).floor()
        rest, series = (exponent - whole) * math.log(2), self.like(1 / math.factorial(7))
        for degree in reversed(range(7)):
            series = self.like(1 / math.factorial(degree)).add_product(series, rest)
        power_bits = ((whole + 127.0) * 2.0**23).to_integers()  # those of the float 2^whole
        return series * Value(self.code, self.code.builder.bitcast(power_bits.raw, self.raw.type))

    def exchanged(self, distance: int) -> Value:
        """Every lane exchanged with the one at `distance`, a power of two, in pairs."""
        lanes = ir.VectorType(INT32, self.code.lanes)(
            [lane ^ distance for lane in range(self.code.lanes)]
        )
        return Value(self.code, self.code.builder.shuffle_vector(self.raw, self.raw, lanes))

    def repeated(self, times: int) -> Value:
        """The first lanes, each `times` times in a row."""
        lanes = ir.VectorType(INT32, self.code.lanes)(
            [lane // times for lane in range(self.code.lanes)]
        )
        return Value(self.code, self.code.builder.shuffle_vector(self.raw, self.raw, lanes))

    def sum(self) -> Value:
        """The sum of the lanes, half onto half."""
        total = self
        while half := total.raw.type.count // 2:
            lanes = (
                ir.VectorType(INT32, half)([*range(first, first + half)]) for first in (0, half)
            )
            low, high = (
                Value(self.code, self.code.builder.shuffle_vector(total.raw, total.raw, each))
                for each in lanes
            )
            total = low + high
        return Value(self.code, self.code.builder.extract_element(total.raw, INT32(0)))

    def parts(self, size: Index) -> Value:
        """Divide by `size`, rounding up."""
        return (self + size - 1) // size

    def to_float(self) -> Value:
        """Convert a scalar integer to a float."""
        return Value(self.code, self.code.builder.sitofp(self.raw, FLOAT))

    def to_integer(self) -> Value:
        """Convert a scalar float to an integer, rounding towards 0."""
        return Value(self.code, self.code.builder.fptosi(self.raw, INTEGER))

    def to_integers(self) -> Value:
        """Convert a vector of floats to integers, which must fit into 32 bits."""
        return Value(
            self.code, self.code.builder.fptosi(self.raw, ir.VectorType(INT32, self.code.lanes))
        )

    def by_lane(self) -> Callable[[Value], Value]:
        """Put a vector on the stack; returns a function that reads one lane from there."""
        builder, place, kind = self.code.builder, self.code.vectors(1, 1), self.raw.type.element
        place.store(self)

        def read(lane: Value) -> Value:
            scalar = builder.load((place + lane).start, typ=kind)
            return Value(self.code, scalar if self.is_float else builder.sext(scalar, INTEGER))

        return read


Index = Value | int


def weighted_sum(values: Sequence[Value], weights: Sequence[Value | float]) -> Value:
    """The sum of the products, in their order."""
    total = values[0] * weights[0]
    for value, weight in zip(values[1:], weights[1:], strict=True):
        total = total.add_product(value, weight)
    return total


class Variable:
    """A value that changes in a loop."""

    def __init__(self, initial: Value) -> None:
        self._code, self._place = initial.code, initial.code.allocate(initial.raw.type)
        self.value = initial

    @property
    def value(self) -> Value:
        return Value(self._code, self._code.builder.load(self._place))

    @value.setter
    def value(self, new: Value) -> None:
        self._code.builder.store(new.raw, self._place)

    def add_product(self, one: Value, other: Value) -> None:
        self.value = self.value.add_product(one, other)


@dataclass(frozen=True)
class Array:
    """A view of float32 in memory.

    Indexing moves its start and keeps its axes. No bounds are checked, but lanes outside a mask are
    never read or written.
    """

    code: Code
    start: ir.Value
    strides: Sequence[Index]
    shape: Sequence[Value] = ()

    def __getitem__(self, indices: Index | tuple[Index, ...]) -> Array:
        pairs = zip(
            indices if isinstance(indices, tuple) else (indices,), self.strides, strict=False
        )
        moved = self
        for index, stride in pairs:
            if index != 0:
                moved = moved + index * stride
        return moved

    def __add__(self, floats: Index) -> Array:
        start = self.code.builder.gep(
            self.start, [self.code.integer(floats).raw], source_etype=FLOAT
        )
        return Array(self.code, start, self.strides, self.shape)

    def with_strides(self, *strides: Index) -> Array:
        return Array(self.code, self.start, strides)

    def scalar(self) -> Value:
        """The first float."""
        return Value(self.code, self.code.builder.load(self.start, typ=FLOAT, align=4))

    def index(self) -> Value:
        """The first value, where the memory holds int32 instead."""
        return Value(
            self.code,
            self.code.builder.sext(self.code.builder.load(self.start, typ=INT32, align=4), INTEGER),
        )

    def vector(self, mask: Value | None = None) -> Value:
        """The first floats; 0 outside the mask."""
        zeros = self.code.zeros.raw
        if mask is None:
            return Value(self.code, self.code.builder.load(self.start, typ=zeros.type, align=4))
        return self.code.intrinsic("masked.load", zeros.type, self.start, INT32(4), mask.raw, zeros)

    def gather(self, stride: Index, mask: Value) -> Value:
        """Every `stride`-th float; 0 outside the mask."""
        builder, lanes, zeros = self.code.builder, self.code.lanes, self.code.zeros.raw
        distances = self.code.ramp(INTEGER) * (4 * stride)
        addresses = distances + Value(self.code, builder.ptrtoint(self.start, INTEGER))
        pointers = builder.inttoptr(addresses.raw, ir.VectorType(POINTER, lanes))
        return self.code.intrinsic("masked.gather", zeros.type, pointers, INT32(4), mask.raw, zeros)

    def take(self, offsets: Value) -> Value:
        """The floats at a vector of offsets, which are 32-bit integers."""
        builder, lanes, zeros = self.code.builder, self.code.lanes, self.code.zeros.raw
        pointers = builder.gep(self.start, [offsets.raw], source_etype=FLOAT)
        pointers.type = ir.VectorType(POINTER, lanes)  # llvmlite knows no vectors of addresses
        everywhere = ir.VectorType(ir.IntType(1), lanes)(1)
        return self.code.intrinsic(
            "masked.gather", zeros.type, pointers, INT32(4), everywhere, zeros
        )

    def prefetch(self) -> None:
        """Begin to load the cache line of the first float. Any address will do."""
        self.code.intrinsic("prefetch", VOID, self.start, INT32(0), INT32(3), INT32(1))

    def store(self, value: Value, mask: Value | None = None) -> None:
        """Write a scalar or a vector."""
        builder = self.code.builder
        if mask is None:
            builder.store(value.raw, self.start, align=4)
            return
        with ExitStack() as branches:
            if self.code.lanes == 8:
                # AMD's processors run the masked store of AVX2 from microcode, ten times as slowly
                # as a plain one.
                bits = Value(self.code, builder.bitcast(mask.raw, ir.IntType(8)))
                for lanes in (8, 4):
                    plain, otherwise = branches.enter_context(
                        builder.if_else(bits.equals(2**lanes - 1).raw)
                    )
                    with plain:
                        first = ir.VectorType(INT32, lanes)([*range(lanes)])
                        builder.store(
                            builder.shuffle_vector(value.raw, value.raw, first), self.start, align=4
                        )
                    branches.enter_context(otherwise)
            self.code.intrinsic("masked.store", VOID, value.raw, self.start, INT32(4), mask.raw)


class Code:
    """Builds the function `void run(void *)` that every thread of an OpenMP team runs.

    Its vectors have `lanes` floats.

    Its argument points to `COUNTERS` integers that are 0, by which the threads share jobs.
    """

    def __init__(self, lanes: int) -> None:
        self.lanes = lanes
        self.zeros = Value(self, ir.VectorType(FLOAT, lanes)(None))
        function = ir.Function(ir.Module(), ir.FunctionType(VOID, [POINTER]), "run")
        self.builder = ir.IRBuilder(function.append_basic_block())
        self.words = (
            self.builder.gep(function.args[0], [INTEGER(index)], source_etype=INTEGER)
            for index in count()
        )
        """The addresses of the next 64-bit words of the argument."""
        self._counters = [*islice(self.words, COUNTERS)]
        self.thread = self._take(self._counters.pop())
        """The number of the thread, from 0."""

    def allocate(self, kind: ir.Type) -> ir.Value:
        """Memory on the stack."""
        with self.builder.goto_entry_block():  # once, and only there can it become a register
            return self.builder.alloca(kind)

    def vectors(self, rows: int, columns: int) -> Array:
        """A matrix of vectors on the stack."""
        start = self.allocate(ir.ArrayType(self.zeros.raw.type, rows * columns))
        start.type = POINTER  # llvmlite would let it point to the whole matrix only
        return Array(self, start, (columns * self.lanes, self.lanes))

    def integer(self, number: Index) -> Value:
        return number if isinstance(number, Value) else Value(self, INTEGER(number))

    def constant(self, floats: Iterable[float]) -> Value:
        """A vector of `lanes` numbers."""
        return Value(self, ir.VectorType(FLOAT, self.lanes)([*map(float, floats)]))

    def first_lanes(self, count: Value) -> Value:
        """A mask of the first `count` lanes, or of all."""
        return self.ramp(INT32) < count

    def ramp(self, kind: ir.Type = FLOAT) -> Value:
        """The vector 0, 1, 2, …"""
        return Value(self, ir.VectorType(kind, self.lanes)([*range(self.lanes)]))

    def when(self, condition: Value) -> AbstractContextManager[None]:
        """A block that runs if the condition holds."""
        return self.builder.if_then(condition.raw)

    @contextmanager
    def flushing(self) -> Iterator[None]:
        """A block in which floats below 1.2e-38 count as 0.

        They take ten times as long, and weight decay leaves whole layers of them.
        """
        before, during = self.allocate(INT32), self.allocate(INT32)
        self._call("llvm.x86.sse.stmxcsr", VOID, before)
        self.builder.store(self.builder.or_(self.builder.load(before), INT32(FLUSH)), during)
        self._call("llvm.x86.sse.ldmxcsr", VOID, during)
        yield
        self._call("llvm.x86.sse.ldmxcsr", VOID, before)

    def range(self, start: Index, stop: Index, step: int = 1) -> Iterator[Value]:
        """A loop; `step` is positive."""
        return self._loop(self.integer(start), stop, lambda index: index + step)

    def walk(self, steps: Index, *arrays: tuple[Array, Index]) -> Iterator[list[Array]]:
        """A loop in which each array advances by its number of floats.

        That takes fewer instructions than indexing.
        """
        starts = [Variable(Value(self, array.start)) for array, _ in arrays]
        for _ in self.range(0, steps):
            moved = [
                replace(array, start=start.value.raw)
                for (array, _), start in zip(arrays, starts, strict=True)
            ]
            yield moved
            for start, array, (_, floats) in zip(starts, moved, arrays, strict=True):
                start.value = Value(self, (array + floats).start)

    def jobs(self, stop: Index) -> Iterator[Value]:
        """An outermost loop that the threads share.

        It begins when all of them have finished the one before.
        """
        if len(self._counters) < COUNTERS - 1:
            self._call(BARRIER, VOID)
        counter = self._counters.pop()
        return self._loop(self._take(counter), stop, lambda _: self._take(counter))

    def _take(self, counter: ir.Value) -> Value:
        return Value(self, self.builder.atomic_rmw("add", counter, INTEGER(1), "monotonic"))

    def _loop(
        self, start: Value, stop: Index, advance: Callable[[Value], Value]
    ) -> Iterator[Value]:
        """A loop whose index advances until it reaches `stop`."""
        counter = Variable(start)
        test, body, end = (self.builder.append_basic_block() for _ in range(3))
        self.builder.branch(test)
        self.builder.position_at_end(test)
        index = counter.value
        self.builder.cbranch((index < stop).raw, body, end)
        self.builder.position_at_end(body)
        yield index
        counter.value = advance(index)
        self.builder.branch(test)
        self.builder.position_at_end(end)

    def intrinsic(self, name: str, result: ir.Type, *arguments: ir.Value) -> Value:
        """Call `llvm.<name>`."""
        # LLVM corrects the suffix, which tells overloads apart.
        return self._call(f"llvm.{name}.{getattr(result, 'count', 1)}", result, *arguments)

    def _call(self, name: str, result: ir.Type, *arguments: ir.Value) -> Value:
        module, kind = (
            self.builder.module,
            ir.FunctionType(result, [argument.type for argument in arguments]),
        )
        return Value(
            self,
            self.builder.call(
                module.globals.get(name) or ir.Function(module, kind, name), arguments
            ),
        )
