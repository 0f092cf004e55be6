package raftframe;

import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.lang.instrument.UnmodifiableClassException;
import java.security.ProtectionDomain;
import java.util.Collection;
import java.util.List;
import java.util.SplittableRandom;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassVisitor;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.MethodVisitor;
import org.objectweb.asm.Opcodes;

/**
 * Lets the seed of a life decide the iteration orders that differ between two real JVMs.
 *
 * <p>{@code Set.of} and {@code Map.of} depend on two constants that the JDK draws at its start. Their classes cannot
 * see ours, so they are rewritten to read system properties instead.
 *
 * <p>All identity hashes are equal under {@code build_program}, so a {@code HashMap} would keep such keys in insertion
 * order. Each new key therefore moves some of them to the end.
 */
final class IterationOrder implements ClassFileTransformer {
    private static final String COLLECTIONS = "java.util.ImmutableCollections$";
    private static final ClassValue<Boolean> HAS_IDENTITY_HASH = new ClassValue<>() {
        @Override
        protected Boolean computeValue(Class<?> type) {
            try {
                Class<?> owner = type.getMethod("hashCode").getDeclaringClass();
                return owner == Object.class || owner == Enum.class;
            } catch (NoSuchMethodException impossible) {
                throw new AssertionError(impossible);
            }
        }
    };

    static void install(Instrumentation instrumentation) throws UnmodifiableClassException {
        if (instrumentation.isRetransformClassesSupported()) {
            instrumentation.addTransformer(new IterationOrder(), true);
            instrumentation.retransformClasses(Stream.<Class<?>>of(instrumentation.getAllLoadedClasses())
                    .filter(type -> type.getName().startsWith(COLLECTIONS) && !type.isHidden())
                    .toArray(Class<?>[]::new));
        }
    }

    static void select(long salt) {
        System.setProperty("raftframe.SALT32L", Long.toString(salt >>> 32));
        System.setProperty("raftframe.REVERSE", Long.toString(salt & 1));
    }

    /** Is called after a key has joined the keys of a {@code HashMap} or {@code HashSet}. */
    static void afterInsert(Collection<Object> keys, Object key, Consumer<Object> reinsert) {
        Host host = StandIns.host();
        if (host == null || !host.scheduler.isOrderDrawn() || keys.size() < 2 || !hasIdentityHash(key)) {
            return;
        }
        var random = new SplittableRandom(host.salt + keys.size());
        List<Object> moved = keys.stream()
                .filter(other -> hasIdentityHash(other) && random.nextInt(keys.size()) == 0)
                .toList();
        if (!moved.isEmpty() && !SwitchPoints.isInitializingClass()) {
            moved.forEach(reinsert);
        }
    }

    private static boolean hasIdentityHash(Object key) {
        return key != null && HAS_IDENTITY_HASH.get(key.getClass());
    }

    @Override
    public byte[] transform(ClassLoader loader, String name, Class<?> old, ProtectionDomain domain, byte[] code) {
        if (name == null || !name.replace('/', '.').startsWith(COLLECTIONS)) {
            return null;
        }
        var writer = new ClassWriter(ClassWriter.COMPUTE_MAXS);
        var visitor = new ClassVisitor(Opcodes.ASM9, writer) {
            @Override
            public MethodVisitor visitMethod(
                    int access, String method, String descriptor, String signature, String[] exceptions) {
                return new Rewriter(super.visitMethod(access, method, descriptor, signature, exceptions));
            }
        };
        new ClassReader(code).accept(visitor, 0);
        return writer.toByteArray();
    }

    /** Turns {@code SALT32L} into {@code Long.getLong("raftframe.SALT32L", SALT32L)}, and likewise {@code REVERSE}. */
    private static final class Rewriter extends MethodVisitor {
        Rewriter(MethodVisitor next) {
            super(Opcodes.ASM9, next);
        }

        @Override
        public void visitFieldInsn(int opcode, String owner, String name, String descriptor) {
            boolean isFlag = name.equals("REVERSE");
            if (opcode != Opcodes.GETSTATIC || !(isFlag || name.equals("SALT32L"))) {
                super.visitFieldInsn(opcode, owner, name, descriptor);
                return;
            }
            super.visitLdcInsn("raftframe.".concat(name)); // The operator + would load the classes that are rewritten.
            super.visitFieldInsn(opcode, owner, name, descriptor);
            super.visitInsn(isFlag ? Opcodes.I2L : Opcodes.NOP);
            String getLong = "(Ljava/lang/String;J)Ljava/lang/Long;";
            super.visitMethodInsn(Opcodes.INVOKESTATIC, "java/lang/Long", "getLong", getLong, false);
            super.visitMethodInsn(Opcodes.INVOKEVIRTUAL, "java/lang/Long", "longValue", "()J", false);
            super.visitInsn(isFlag ? Opcodes.L2I : Opcodes.NOP);
        }
    }
}
